/** Deletes the agent's files and no others. The rule is a shell script, because dpkg purges after the program is gone. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { Failure } from '../failure.ts';
import type { Step } from './files.ts';

/** Defines `purge_agent DATA_DIR CONFIG_DIR`, for a shell with `set -e`. */
export const PURGE_SCRIPT = `
# Deletes files with the temporary copies that a crash leaves. Never descends into a directory.
purge_files() {
  for name; do
    for file in "$name" "$name".part-[0-9]* ".$name".[0-9]*.????????????; do
      if [ -L "$file" ] || [ -f "$file" ]; then rm -f "./$file"; fi
    done
  done
}

purge_if_empty() { rmdir "$@" 2>/dev/null || true; }

purge_log() { purge_files arctic.db arctic.db-wal arctic.db-shm arctic.db-journal arctic.db.lock arctic.db.lock-journal peer.key; }

purge_settings() {
  purge_files arctic.env trust-roots
  if [ -d trust-roots ]; then (cd trust-roots; purge_files *.pub); fi
  purge_if_empty trust-roots
}

purge_data() {
  purge_log
  purge_files arctic.db.damaged peer.key.retired-* history.mark alive.mark backup.mark
  purge_files measurements.db measurements.db-wal measurements.db-journal
  for copy in before-restore-????-??-??T*Z before-setup-????-??-??T*Z .backup-?????? .restore-??????; do
    if [ -L "$copy" ] || [ ! -d "$copy" ]; then continue; fi
    case $copy in .*) [ -e "$copy/arctic.db" ] || continue ;; esac
    (cd "./$copy"; purge_log; purge_settings; purge_files manifest.json api.crt api.key)
    purge_if_empty "$copy"
  done
}

# Other programs use these names too. They are Arctic's in its default directories, and where no other file is left.
purge_common_names() {
  case $PWD in
    */opt/tillered | */etc/arctic) ;;
    *) if ls -A | grep -qvxF "$(printf '%s\\n' "$@")"; then return; fi ;;
  esac
  purge_files "$@"
}

purge_in() { if [ -d "$1" ]; then (cd "$1"; shift; "$@"); fi; }

purge_guard() {
  purge_files guard.json guard.json.new
  purge_in guard purge_files guard.json guard.json.new
  purge_if_empty guard
}

# purge_user DIRECTORY...: the user stays while it owns a file there, because the next new user would get its number.
purge_user() {
  if [ -z "$(find "$@" -xdev '(' -user _arctic -o -group _arctic ')' -print -quit 2>/dev/null)" ]; then userdel _arctic 2>/dev/null || true; fi
}

purge_agent() {
  purge_in "$1" purge_data
  purge_in "$2" purge_settings
  purge_in "$2" purge_files recovery.token join.token admitted.token close-firewall.sh keep-old-defaults accept-breaks
  purge_in "$2" purge_guard
  # Either directory may lie inside the other.
  for directory in "$1" "$2" "$1"; do
    names=
    if [ "$directory" -ef "$1" ]; then names='agent.log agent.pid'; fi
    if [ "$directory" -ef "$2" ]; then names="$names api.crt api.key license.json setup.json"; fi
    purge_in "$directory" purge_common_names $names
    purge_if_empty "$directory"
  done
}
`;

/**
 * Each directory is an absolute path, or empty if there is none. One that holds other files is `kept`.
 * @param withUser also deletes the agent's user from this host
 * @throws Failure
 */
export function purgeDirectories(dataDir: string, configDir: string, withUser: boolean): readonly Step[] {
  const directories = [dataDir, configDir].filter((path) => path !== '');
  const found = directories.filter(existsSync);
  const argv = [
    '-ec',
    `${PURGE_SCRIPT}purge_agent "$@"${withUser ? '; purge_user "$@"' : ''}`,
    'sh',
    dataDir,
    configDir,
  ];
  const { status, stderr, error } = spawnSync('/bin/sh', argv, { encoding: 'utf8' });
  if (status !== 0)
    throw new Failure(
      EXIT.general,
      `cannot purge ${found.join(' and ')}: ${error?.message ?? stderr.trim()}. Fix the cause and run the command again as root.`,
    );
  return directories.map((what) => ({
    what,
    done: existsSync(what) ? 'kept' : found.includes(what) ? 'removed' : 'unchanged',
  }));
}
