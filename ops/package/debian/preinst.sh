# shellcheck shell=sh
if [ "$1" = upgrade ]; then
  # dpkg skips prerm after an interrupted upgrade, and the postrm of 1.5.0 fails without prerm's file.
  if [ ! -e "$UNPACKING" ]; then touch "$REPAIRING"; fi
  date_unpacking
fi
