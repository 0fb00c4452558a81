#!/bin/sh
# Every maintainer script begins with these lines.
set -e

# Written by an installation outside dpkg, or for an agent with directories of its own. It hides the packaged unit.
LOCAL_UNIT=/etc/systemd/system/arctic.service
# Exists while a running agent is being upgraded.
WAS_RUNNING=/run/arctic.upgrading
# Dated just before dpkg unpacks the next version.
UNPACKING=/run/arctic.unpacking
# Exists while an interrupted upgrade is being repeated.
REPAIRING=/run/arctic.repairing

# The caller's DATA_DIR or NODE_OPTIONS are not the agent's.
arctic() { env -i PATH="$PATH" DPKG_MAINTSCRIPT_PACKAGE=arctic /usr/bin/arctic "$@"; }
systemd_runs() { [ -d /run/systemd/system ]; }
reload_units() { if systemd_runs; then systemctl daemon-reload; fi; }
agent_runs() { systemd_runs && systemctl is-active --quiet arctic.service; }
unit_is_foreign() { [ -s "$LOCAL_UNIT" ] && ! grep -q '^ExecStart=/usr/bin/arctic ' "$LOCAL_UNIT"; }
is_set_up() { [ -s "$LOCAL_UNIT" ] || [ -e /etc/arctic/arctic.env ]; }
date_unpacking() { touch -d '1 second ago' "$UNPACKING"; }

# may ACTION UNIT: the administrator can forbid starting and stopping (Debian Policy 9.3.3).
may() { [ ! -x /usr/sbin/policy-rc.d ] || /usr/sbin/policy-rc.d "$2" "$1" || [ $? != 101 ]; }
invoke() { if may "$@"; then systemctl "$@"; else echo "policy-rc.d forbids 'systemctl $*'." >&2; fi; }

# A stopped agent stays stopped.
upgrade_agent() {
  if agent_runs && may restart arctic.service; then
    arctic agent upgrade
  elif is_set_up; then
    arctic agent upgrade --no-restart
  fi
}
