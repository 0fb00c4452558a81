#!/bin/sh
# Runs when the agent or its boot guard stops. At shutdown, nftables.service would then flush the whole ruleset, the guard included.
# The links may stay up until the power is off, so traffic would leave unencrypted. This script cancels that flush.
set -eu
umask 022

DROP_INS=/run/systemd/system/nftables.service.d

[ "$(systemctl is-system-running)" = stopping ] || exit 0
systemctl is-active --quiet nftables.service || exit 0
systemctl show --property=ExecStop nftables.service | grep -q 'flush ruleset' || exit 0

mkdir -p "$DROP_INS"
# A soft reboot keeps /run, so the file goes as soon as systemd has read it.
trap 'rm -f "$DROP_INS/zz-arctic.conf"; rmdir "$DROP_INS" 2>/dev/null || true' EXIT
printf '[Service]\nExecStop=\n' >"$DROP_INS/zz-arctic.conf"
systemctl daemon-reload
