# unit_directory 1 prints the agent's DATA_DIR, and unit_directory 2 its CONFIG_DIR.
unit_directory() {
  words=$(sed -n 's/%%/%/g; s/^RequiresMountsFor=//p' "$LOCAL_UNIT" 2>/dev/null) || true
  printf '%s\n' "${words:-/opt/tillered /etc/arctic}" | grep -oE '"([^"\]|\\.)*"|[^ ]+' |
    sed -nE 's/^"(.*)"$/\1/; s/\\(.)/\1/g; '"$1"'{/^\//p}'
}

# The table in the kernel is not touched here.
remove_boot_guard() {
  if systemd_runs; then
    for verb in stop reset-failed; do systemctl $verb arctic-guard.service 2>/dev/null || true; done
  fi
  rm -f /etc/systemd/system/arctic-guard.service
  purge_in "$(unit_directory 2)" purge_guard
}

# Setup has written the script. The administrator may have deleted a rule or the firewall since.
close_firewall() {
  [ -f "$1" ] || return 0
  sh "$1" >/dev/null 2>&1 || true
  rm "$1"
}

# dpkg deletes files that only the old version has after this script. Until then they would mask a gap in the new version.
hide_old_files() {
  # After an interruption, a package without preinst comes here undated.
  [ -e "$UNPACKING" ] || return 0
  old_files=$(find /usr/lib/arctic -type f ! -name '*.dpkg-*' ! -name '* *' ! -cnewer "$UNPACKING")
  rm "$UNPACKING"
  trap 'for file in $old_files; do mv "$file.hidden" "$file"; done' EXIT
  for file in $old_files; do mv "$file" "$file.hidden"; done
}

case "$1" in
  upgrade)
    # dpkg has unpacked the new files and still holds the old ones. This is the last step whose failure makes it put
    # them back (Debian Policy 6.6), so the agent is upgraded here and not in postinst.
    rm -f "$WAS_RUNNING"
    if unit_is_foreign; then exit 0; fi
    if is_set_up && dpkg --compare-versions "$2" lt 2~; then
      echo "Error: cannot install $2: Arctic does not support downgrades. The agent was not stopped." >&2
      exit 1
    fi
    if agent_runs; then touch "$WAS_RUNNING"; fi
    trap : HUP INT TERM
    hide_old_files
    upgrade_agent
    rm -f "$WAS_RUNNING"
    ;;
  failed-upgrade)
    # Success here would make dpkg ignore the failure above.
    exit 1
    ;;
  remove)
    if ! unit_is_foreign; then
      remove_boot_guard
      close_firewall "$(unit_directory 2)/close-firewall.sh"
    fi
    reload_units
    if is_set_up; then echo "The event log, keys and settings stay until the package is purged."; fi
    ;;
  purge)
    if unit_is_foreign; then
      echo "Kept the agent's data: $LOCAL_UNIT runs another installation of Arctic."
      exit 0
    fi
    data=$(unit_directory 1) config=$(unit_directory 2)
    purge_agent "$data" "$config"
    purge_agent /opt/tillered /etc/arctic
    for directory in "$data" "$config"; do
      if [ -e "$directory" ]; then echo "Kept $directory: it is a mount point or a symbolic link, or it contains files that do not belong to Arctic."; fi
    done
    rm -rf /var/lib/arctic-events /var/log/arctic-events.jsonl*
    rm -f "$LOCAL_UNIT" /etc/systemd/system/multi-user.target.wants/arctic.service
    purge_in "$LOCAL_UNIT.d" purge_files older-agent.conf older-agent.sh
    purge_if_empty "$LOCAL_UNIT.d"
    purge_user "$data" "$config" /opt/tillered /etc/arctic
    reload_units
    if systemd_runs; then systemctl reset-failed arctic.service 2>/dev/null || true; fi
    echo "Files in home directories stay: ~/.config/arctic (credentials) and ~/arctic-root (license root)."
    ;;
esac
