#!/bin/sh
# Holds the input of the guard's `nft` open, which is its standard output. It outlives the agent, whose end
# closes its standard input, and then does the agent's job of loading flushed filters again.
guard=$1 tag=$2 saved=$3
exec 3>&1 >/dev/null
read -r _

# It goes with the agent's folder, with the last of the agent's devices, or when a newer guard is in force.
while [ -n "$saved" ] && [ -d "${saved%/*}" ]; do
  # In this order: a cleanup removes the devices before the tables, and must not look like a flush.
  if tables=$(nft list tables bridge) && links=$(ip -json link show); then
    printf '%s\n' "$links" | grep -qF "\"ifalias\":\"$tag\"" || exit 0
    newest=$(printf '%s\n' "$tables" | grep -F " $tag-guard" | tail -n 1)
    [ "$newest" = "table bridge $guard" ] || exit 0
    printf '%s\n' "$tables" | grep -qxF "table bridge $tag" || nft -f "$saved"
  fi
  sleep 1
done
