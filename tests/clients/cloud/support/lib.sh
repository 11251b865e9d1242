# shellcheck shell=bash
# For scripts that say `needs-client-lib`, and give that library to guests.

# Prints a new folder with a copy of the library. QEMU's user may be unable to reach the checkout.
copy_client_lib() {
  local folder
  folder=$(mktemp -d /tmp/client-lib.XXXXXX)
  cp -a "${CLIENT_LIB:?}/." "$folder"
  chmod -R a+rX "$folder"
  echo "$folder"
}
