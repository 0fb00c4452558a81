#!/bin/sh
# Every maintainer script begins with these lines.
set -e

# Written by an installation outside dpkg, or for an agent with directories of its own. It hides the packaged unit.
LOCAL_UNIT=/etc/systemd/system/arctic.service
# Exists while a running agent is being upgraded.
WAS_RUNNING=/run/arctic.upgrading
# Dated just before dpkg unpacks the next version.
UNPACKING=/run/arctic.unpacking

# The caller's DATA_DIR or NODE_OPTIONS are not the agent's.
arctic() { env -i PATH="$PATH" DPKG_MAINTSCRIPT_PACKAGE=arctic /usr/bin/arctic "$@"; }
systemd_runs() { [ -d /run/systemd/system ]; }
reload_units() { if systemd_runs; then systemctl daemon-reload; fi; }
agent_runs() { systemd_runs && systemctl is-active --quiet arctic.service; }
unit_is_foreign() { [ -s "$LOCAL_UNIT" ] && ! grep -q '^ExecStart=/usr/bin/arctic ' "$LOCAL_UNIT"; }
is_set_up() { [ -s "$LOCAL_UNIT" ] || [ -e /etc/arctic/arctic.env ]; }

# A stopped agent stays stopped.
upgrade_agent() {
  if agent_runs; then
    arctic agent upgrade
  elif is_set_up; then
    arctic agent upgrade --no-restart
  fi
}
