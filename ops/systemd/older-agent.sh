#!/bin/sh
# The way back to an agent before 1.8, which is root without CAP_DAC_OVERRIDE and cannot open another user's files.
# No program of this version is left when that agent starts. So the unit keeps a copy of this script in a drop-in.
#   install     writes the drop-in
#   give-back   under a unit without a user: gives the files to root, and removes the drop-in
set -eu
umask 022

DROP_INS=/etc/systemd/system/arctic.service.d
SCRIPT=$DROP_INS/older-agent.sh
DROP_IN=$DROP_INS/older-agent.conf

# The user that owns a directory, or has owned it: the group stays, as in events/log/owner.ts.
user_behind() {
  uid=$(stat -L -c %u "$1") gid=$(stat -L -c %g "$1")
  if [ "$uid" = 0 ] && [ "$gid" != 0 ]; then
    uid=$(awk -F: -v gid="$gid" '$4 == gid && $3 < 1000 { print $3; exit }' /etc/passwd)
    if [ -z "$uid" ] && [ "$(stat -L -c %G "$1")" = UNKNOWN ]; then uid=$gid; fi
  fi
  echo "${uid:-0}"
}

# take_back DIRECTORY USER. The directory comes first, so that its former owner can add no link afterwards. An interrupted run
# leaves the user's links in a directory of root, so USER applies then.
take_back() {
  if [ ! -d "$1" ]; then return; fi
  uid=$(stat -L -c %u "$1")
  if [ "$uid" = 0 ]; then uid=$2; fi
  chown 0 "$1"
  if [ "$uid" = 0 ]; then return; fi
  chmod go-w "$1"
  find "$1/" -xdev -uid "$uid" \( \( -type d -o -type f \) -execdir chown -h 0:0 {} + -o -delete \)
}

case $1 in
  install)
    if [ -s "$DROP_IN" ] && cmp -s "$0" "$SCRIPT"; then exit 0; fi
    install -D -m 644 "$0" "$SCRIPT"
    printf '%s\n' "# Written by arctic.service. After a downgrade, it gives the agent's files back to root and removes itself." \
      '[Service]' "ExecStartPre=-+/bin/sh $SCRIPT give-back" >"$DROP_IN"
    systemctl daemon-reload
    ;;
  give-back)
    # Only a unit with a user sets this variable.
    if [ -n "${ARCTIC_TLS_COPIES:-}" ]; then exit 0; fi
    config=${CONFIG_DIR:-/etc/arctic}
    data=${DATA_DIR:-/opt/tillered}
    user=0
    if [ -d "$data" ]; then user=$(user_behind "$data"); fi
    take_back "$data" "$user"
    take_back "$config/guard" "$user"
    if [ -L "$config/guard.json" ]; then
      if [ -f "$config/guard/guard.json" ]; then mv -fT "$config/guard/guard.json" "$config/guard.json"; else rm "$config/guard.json"; fi
    fi
    rm -f "$config"/guard/guard.json* "$config/recovery.token" /run/arctic/API_TLS_* "$DROP_IN" "$SCRIPT"
    rmdir "$config/guard" /run/arctic "$DROP_INS" 2>/dev/null || true
    systemctl daemon-reload
    ;;
esac
