#!/usr/bin/env bash
# A member renews its certificate by the clock, without a restart: after a day, past its expiry, and when the clock goes back.
# loligo-only
# limit-seconds: 120
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

D=$T/cloud
set_days() { DAYS=$1; echo "+$(($1 * 25))h" >"$T/next"; mv "$T/next" "$T/clock"; }
# The certificate's serial number, if a client with the member's clock accepts it.
serial() {
  openssl s_client -verify_return_error -attime $(($(date +%s) + DAYS * 25 * 3600)) -CAfile "$D/ca.pem" \
    -verify_ip 127.0.0.1 -connect "$AT" </dev/null >"$T/handshake" 2>&1 && openssl x509 -noout -serial -in "$T/handshake"
}
is_renewed() { NEW=$(serial) && [ "$NEW" != "$OLD" ]; }

set_days 0
LD_PRELOAD=$(dpkg -L libfaketime | grep 'libfaketimeMT\.so\.1$') FAKETIME_TIMESTAMP_FILE=$T/clock FAKETIME_CACHE_DURATION=1 \
  FAKETIME_DONT_FAKE_MONOTONIC=1 "$LOLIGO" cloud -f --tls --dir "$D" --listen 127.0.0.1:0 &
MEMBER=$!
trap 'kill $MEMBER; wait $MEMBER || :; rm -rf "$T"' EXIT
wait_until $((20 * PATIENCE)) "the cloud has TLS" grep -qs OS_CACERT "$D/openrc"
AT=$(grep OS_AUTH_URL "$D/openrc" | cut -d/ -f3)
OLD=$(serial)
same "$(serial)" "$OLD" "the certificate within a day"
for days in 1 40 0; do
  say "the clock is $days days ahead"
  set_days $days
  wait_until $((10 * PATIENCE)) "a new certificate is served" is_renewed
  OLD=$NEW
done
say ok
