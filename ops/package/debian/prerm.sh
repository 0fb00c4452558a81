if [ "$1" = upgrade ]; then touch -d '1 second ago' "$UNPACKING"; fi

[ "$1" = remove ] && systemd_runs || exit 0

systemctl disable --now arctic-events.service || true
if is_set_up && ! unit_is_foreign; then
  systemctl disable --now arctic.service || true
  # A broken installation must stay removable.
  arctic agent --cleanup || echo "Arctic's interfaces and rules stay in the kernel until the next reboot." >&2
fi
