#!/bin/sh
# Gives the unit's user the files that the agent needs. The unit runs this script as root, outside its sandbox.
#   check     prints why the directories cannot be divided between root and that user, if they cannot
#   prepare   before the agent starts; the further arguments are the agent's command
#   watch     after the start: repeats the part of `prepare` that follows later changes, until the unit stops
set -eu
umask 077

# With the agent's own two looks, a renewed certificate is served within 30 s.
WATCH_SECONDS=10

data=$(realpath -m "${DATA_DIR:-/opt/tillered}")
config=$(realpath -m "${CONFIG_DIR:-/etc/arctic}")
copies=${ARCTIC_TLS_COPIES:-}
uid=$(id -u "${USER:-root}" 2>/dev/null) || uid=${USER:-}
gid=$(id -g "${USER:-root}" 2>/dev/null) || gid=$uid

# The owner of a directory can replace everything in it.
check() {
  for path in "$config" "$0"; do
    case $(realpath -m "$path")/ in "${data%/}"/*) echo "$path is inside DATA_DIR" && return ;; esac
  done
  # A directory keeps the group for good. So no file that the agent creates later gets it back to root.
  if [ ! -d "$data" ] || [ "$(stat -c %g "$data")" = "$gid" ]; then return; fi
  find "$data" -mindepth 1 -maxdepth 1 \( -type d -o -name '*.key' \) ! -name peer.key ! -name lost+found \
    ! -name 'before-*Z' ! -name '.backup-*' ! -name '.restore-*' -printf "DATA_DIR also holds %p\n" -quit
}

# No process of the user runs now, so no link can appear between find and chown.
lend_data() {
  mkdir -p "$data"
  # A file with a second name may be another program's, unless root alone could have named it. The group shows that the user had the directory.
  if [ "$(stat -c %u "$data")" = 0 ] && [ "$(stat -c %g "$data")" != "$gid" ]; then set -- -type f; else set -- -type f -links 1; fi
  for path in "$data"/arctic.db* "$data"/measurements.db* "$data"/peer.key* "$data"/*.mark "$data"/before-*Z; do
    if [ -e "$path" ]; then find "$path" -xdev ! -uid "$uid" \( -type d -o "$@" \) -execdir chown -h "$uid:$gid" {} +; fi
  done
  chown "$uid:$gid" "$data"
}

# CONFIG_DIR stays root's. The agent replaces its saved guard in a directory of its own, and a link keeps the released path.
# The boot guard of an older version is root without CAP_DAC_OVERRIDE, and reads the file by its group.
lend_guard() (
  cd "$config"
  if [ -z "$(find . -maxdepth 0 -perm -o+x -o -gid "$gid" -perm -g+x)" ]; then chgrp "$gid" . && chmod g=x .; fi
  if [ -L guard.json ] && [ "$(stat -c %u guard 2>/dev/null)" = "$uid" ]; then return; fi
  mkdir -p guard
  chown 0:0 guard
  chmod 2750 guard
  find guard -maxdepth 1 -name 'guard.json*' ! -type d ! \( -name guard.json -type f -links 1 \) -delete
  if [ ! -L guard.json ]; then
    rm -f guard/guard.json
    if [ -f guard.json ]; then
      cp guard.json guard/
      sync guard/guard.json guard
    fi
    ln -sfT guard/guard.json guard.json.new
    mv -fT guard.json.new guard.json
  fi
  if [ -f guard/guard.json ]; then chown "$uid:0" guard/guard.json && chmod 640 guard/guard.json; fi
  chown "$uid:0" guard
)

# The agent can write this file, but not replace it.
lend_token() {
  if [ ! -f "$config/recovery.token" ]; then : >"$config/recovery.token"; fi
  chown -h "$uid:$gid" "$config/recovery.token"
}

# copy_file FILE NAME. The user could point a path that passes its own files at any secret, so such a path is not copied.
copy_file() {
  if [ -f "$1" ] && cmp -s "$1" "$copies/$2"; then return; fi
  if [ -f "$1" ] && ! namei -o -- "$1" | awk -v user="$USER" '$2 == user { found = 1 } END { exit !found }'; then
    install -m 640 -g "$gid" -- "$1" "$copies/new" && mv -f "$copies/new" "$copies/$2"
  elif [ -e "$copies/$2" ]; then
    rm "$copies/$2"
  fi
}

refresh() {
  copy_file "${API_TLS_CERT:-$config/api.crt}" API_TLS_CERT
  copy_file "${API_TLS_KEY:-$config/api.key}" API_TLS_KEY
  # Trust roots are public keys. The lists of netfilter appear with their modules, and show what CAP_NET_ADMIN can read anyway.
  find "$config/trust-roots" /proc/net/ip_tables_names /proc/net/ip6_tables_names /proc/net/netfilter/nfnetlink_queue -maxdepth 1 \
    \( -path '/proc/*' ! -gid "$gid" -exec chgrp "$gid" {} + \) -o \
    \( \( -type f -name '*.pub' -o -type d -name trust-roots \) ! -perm -o+r -exec chmod a+rX {} + \) 2>/dev/null || true
}

case $1 in
  check) check ;;
  prepare)
    obstacle=$(check)
    if [ -n "$obstacle" ]; then
      echo "Error: the agent cannot run as the user $USER: $obstacle. Run 'arctic agent install', which writes a unit that fits." >&2
      exit 3
    fi
    mkdir -p "$config"
    lend_data
    lend_guard
    lend_token
    # Not at the installation, because every host that is made from one image would have the same key.
    shift
    if [ $# -gt 0 ] && [ -z "${API_TLS_CERT:-}" ] && [ ! -e "$config/api.crt" ]; then "$@" --make-certificate || true; fi
    # udev gives the device this mode, but a container may have no udev. A tunnel still needs CAP_NET_ADMIN.
    find /dev/net/tun ! -perm -o+rw -exec chmod a+rw {} + 2>/dev/null || true
    install -d -m 750 -g "$gid" "$copies"
    refresh
    ;;
  watch)
    (
      trap 'rm -rf "$copies"' EXIT
      trap 'exit 0' TERM
      while sleep "$WATCH_SECONDS"; do refresh || true; done
    ) 2>/dev/null &
    ;;
esac
