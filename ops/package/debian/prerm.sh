if [ "$1" = upgrade ]; then date_unpacking; fi

[ "$1" = remove ] && systemd_runs || exit 0

for unit in arctic-join.path arctic-join.service; do invoke stop $unit || true; done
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
