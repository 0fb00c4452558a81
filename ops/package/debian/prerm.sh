if [ "$1" = upgrade ]; then date_unpacking; fi

[ "$1" = remove ] && systemd_runs || exit 0

systemctl disable arctic-events.service || true
invoke stop arctic-events.service || true
if is_set_up && ! unit_is_foreign; then
  systemctl disable arctic.service || true
  invoke stop arctic.service || true
  # A broken installation must stay removable.
  arctic agent --cleanup || echo "Arctic's interfaces and rules stay in the kernel until the next reboot." >&2
fi
