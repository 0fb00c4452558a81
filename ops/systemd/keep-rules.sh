#!/bin/sh
# Runs when the agent or its boot guard stops. At shutdown, nftables.service would then flush the whole ruleset, the guard included.
# The links may stay up until the power is off, so traffic would leave unencrypted. This script leaves that flush out, and keeps
# the other commands, such as one that saves the rules.
set -eu
umask 022

DROP_INS=/run/systemd/system/nftables.service.d

[ "$(systemctl is-system-running)" = stopping ] || exit 0
systemctl is-active --quiet nftables.service || exit 0
systemctl show --property=ExecStop nftables.service | grep -Eq 'flush +ruleset' || exit 0

mkdir -p "$DROP_INS"
# A soft reboot keeps /run, so the file goes as soon as systemd has read it.
trap 'rm -f "$DROP_INS/zz-arctic.conf"; rmdir "$DROP_INS" 2>/dev/null || true' EXIT
# A drop-in can only clear the whole list, so it repeats the list, with a harmless command in the place of the flush. Only an argument
# of nft is replaced: a save often begins with `echo flush ruleset`.
commands=$(systemctl cat nftables.service | sed -En '
  /^[[:space:]]*[#;]/d
  :join
  /\\$/ { N; s/\\\n[[:space:]]*[#;].*/\\/; s/\\\n/ /; b join; }
  s/(nft["'\'']?([[:space:]]+-[^[:space:]]+)*[[:space:]]+\\?["'\'']?)flush[[:space:]]+ruleset/\1list tables/g
  /^[[:space:]]*ExecStop[[:space:]]*=/p')
printf '[Service]\nExecStop=\n%s\n' "$commands" >"$DROP_INS/zz-arctic.conf"
systemctl daemon-reload
