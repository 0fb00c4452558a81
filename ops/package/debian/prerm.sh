if [ "$1" = upgrade ]; then
  date_unpacking
  # If this script failed, dpkg would run that of the older package, which succeeds. So postrm refuses.
  rm -f "$REFUSED"
  if dpkg --compare-versions "$2" lt 1.7.0~ && [ "${ARCTIC_FORCE_DOWNGRADE:-}" != 1 ] && is_set_up && ! unit_is_foreign; then
    arctic agent upgrade --check-version "$2" >/dev/null || [ $? != 3 ] || touch "$REFUSED"
  fi
  # An agent outside the unit may have been killed. Beside a running one the command changes nothing.
  if dpkg --compare-versions "$2" lt 1.8.0~ && is_set_up && ! unit_is_foreign && ! agent_runs; then
    arctic agent --release-rules >/dev/null 2>&1 || true
  fi
fi

[ "$1" = remove ] && systemd_runs || exit 0

systemctl disable arctic-events.service || true
invoke stop arctic-events.service || true
if is_set_up && ! unit_is_foreign; then
  systemctl disable arctic.service || true
  invoke stop arctic.service || true
  # A broken installation must stay removable.
  arctic agent --cleanup || {
    agent_runs || nft delete table inet arctic_guard 2>/dev/null || true
    echo "Some of Arctic's interfaces and rules stay in the kernel until the next reboot." >&2
  }
fi
