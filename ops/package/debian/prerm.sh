if [ "$1" = upgrade ]; then touch -d '1 second ago' "$UNPACKING"; fi

if [ "$1" = remove ] && systemd_runs && is_set_up && ! unit_is_foreign; then
  for unit in /usr/lib/arctic/ops/systemd/*.service; do
    systemctl disable --now "${unit##*/}" || true
  done
  # A broken installation must stay removable.
  arctic agent --cleanup || echo "Arctic's interfaces and rules stay in the kernel until the next reboot." >&2
fi
