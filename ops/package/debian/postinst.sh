start_agent() {
  systemctl reset-failed arctic.service || true
  invoke start arctic.service
}

reload_units
case "$1" in
  configure)
    # A host without systemd runs no unit, and needs no user for it.
    if command -v systemd-sysusers >/dev/null; then SYSTEMD_LOG_LEVEL=warning systemd-sysusers arctic.conf; fi
    # An interrupted upgrade leaves the files that postrm hid, and an agent that failed on a mixture of two versions.
    find /usr/lib/arctic -type f -name '*.hidden' -delete
    if [ -e "$REPAIRING" ] && systemd_runs && systemctl is-failed --quiet arctic.service; then start_agent || true; fi
    rm -f "$REPAIRING" "$UNPACKING"
    # An upgrade from an earlier package is complete by now: see postrm.
    if unit_is_foreign; then
      upgrade_agent || {
        echo "The package did not take over the agent. Fix the cause and run 'dpkg --configure arctic', or run 'apt remove arctic'." >&2
        exit 1
      }
    elif ! is_set_up; then
      echo "Arctic is installed. Next step, as root: arctic setup"
    elif ! agent_runs; then
      # A removal keeps the agent's own unit, but not that of its boot guard.
      if [ -s "$LOCAL_UNIT" ]; then upgrade_agent >/dev/null || true; fi
      echo "Arctic is installed. To start the agent with its existing data: arctic agent install"
    fi
    if agent_runs && ! may restart arctic.service; then
      echo "policy-rc.d forbids a restart, so the previous agent still runs. Run 'systemctl restart arctic' soon: its files were replaced."
    fi
    if systemd_runs && may restart arctic-events.service; then systemctl try-restart arctic-events.service || true; fi
    if systemd_runs && may start arctic-join.path; then systemctl start arctic-join.path || true; fi
    if [ -e /usr/local/bin/arctic ]; then echo "/usr/local/bin/arctic hides the package's /usr/bin/arctic. Remove it."; fi
    ;;
  abort-upgrade)
    if [ -e "$WAS_RUNNING" ]; then
      rm "$WAS_RUNNING"
      if ! agent_runs; then start_agent; fi
      agent_runs || exit 0
      echo "The change to $2 was undone. The previous agent, $(arctic --version), is running." >&2
    fi
    ;;
esac
