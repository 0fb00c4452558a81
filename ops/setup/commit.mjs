// The commit that a build is made from.
import { spawnSync } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The commit (null without git) and its day. */
export function describeCommit(root) {
  const git = (...argv) => spawnSync('git', argv, { cwd: root, encoding: 'utf8' }).stdout?.trim() ?? '';
  const [hash, seconds] = existsSync(join(root, '.git'))
    ? git('log', '-1', '--format=%H %ct').split(' ')
    : [];
  const epoch = process.env.SOURCE_DATE_EPOCH ?? seconds;
  const time = epoch ? new Date(epoch * 1000) : statSync(join(root, 'package.json')).mtime;
  const dirty = hash && git('--no-optional-locks', 'status', '--porcelain', '--untracked-files=no') !== '';
  return {
    commit: hash ? `${hash.slice(0, 12)}${dirty ? '-dirty' : ''}` : null,
    date: time.toISOString().slice(0, 10),
  };
}
