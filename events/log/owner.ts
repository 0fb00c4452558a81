/**
 * The installed agent has a system account, which can replace each path in its directories with a link. So root opens such a
 * path with the rights of that account: a link then leads to nothing that the account could not open itself.
 */
import { existsSync, lstatSync, readFileSync, readlinkSync, type Stats, statSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';

/** SYS_UID_MAX of login.defs(5). A person's directory is left out, because root may keep a copy of a log there. */
const MAX_SYSTEM_UID = 999;
/** MAXSYMLINKS of Linux. */
const MAX_LINKS = 40;

export interface Account {
  readonly uid: number;
  readonly gid: number;
}

const isSystemId = (id: number): boolean => id > 0 && id <= MAX_SYSTEM_UID;

/** The third and fourth field of each line: the id, and for a user its group. */
const idsIn = (path: '/etc/passwd' | '/etc/group'): readonly (readonly number[])[] =>
  (existsSync(path) ? readFileSync(path, 'utf8') : '')
    .split('\n')
    .map((line) => line.split(':').slice(2, 4).map(Number));

/** The group of its directory may be root's. An account without an entry has a group of the same number. */
function accountOf(uid: number): Account {
  return { uid, gid: idsIn('/etc/passwd').find(([id]) => id === uid)?.[1] ?? uid };
}

/** The system account that owns a directory, or has owned it: root leaves that account's group on a directory that it takes back. */
export function accountBehind(directory: string): Account | undefined {
  const found = process.geteuid?.() === 0 ? entryAt(directory, statSync) : undefined;
  if (found === undefined) return undefined;
  const { uid, gid } = found;
  if (isSystemId(uid)) return accountOf(uid);
  if (uid !== 0 || gid === 0) return undefined;
  const hasName = idsIn('/etc/group').some(([id]) => id === gid);
  const former =
    idsIn('/etc/passwd').find(([id = 0, group]) => isSystemId(id) && group === gid)?.[0] ??
    (hasName ? 0 : gid);
  return isSystemId(former) ? { uid: former, gid } : undefined;
}

/** Undefined where a path ends. Its opener says why. */
function entryAt(path: string, look: (path: string) => Stats = lstatSync): Stats | undefined {
  try {
    return look(path);
  } catch {
    return undefined;
  }
}

/** The account of the first directory or link on the path that a system account owns. Undefined if there is none, or we are not root. */
export function accountOver(path: string): Account | undefined {
  if (process.geteuid?.() !== 0) return undefined;
  const ahead = (isAbsolute(path) ? path : `${resolve()}/${path}`).split('/');
  let [reached, links] = ['/', 0];
  for (let name = ahead.shift(); name !== undefined; name = ahead.shift()) {
    reached = join(reached, name);
    const found = entryAt(reached);
    if (found === undefined) break;
    if ((found.isDirectory() || found.isSymbolicLink()) && isSystemId(found.uid)) return accountOf(found.uid);
    if (!found.isSymbolicLink() || ++links > MAX_LINKS) continue;
    const target = readlinkSync(reached);
    ahead.unshift(...target.split('/'));
    reached = isAbsolute(target) ? '/' : dirname(reached);
  }
  return undefined;
}

/** Runs `work` as the account over `path`, if there is one. The ids are those of the whole process, so `work` must not await. */
export function asOwner<Result>(path: string, work: () => Result): Result {
  const account = accountOver(path);
  if (account === undefined) return work();
  const root = process as Required<NodeJS.Process>;
  const [gid, groups] = [root.getegid(), root.getgroups()];
  try {
    root.setgroups([]);
  } catch {
    // Root in a unit has no right to change its ids, and none to pass over permissions either.
    return work();
  }
  try {
    root.setegid(account.gid);
    root.seteuid(account.uid);
    return work();
  } finally {
    root.seteuid(0);
    root.setegid(gid);
    root.setgroups(groups);
  }
}

/** Why root was refused a file, for a message. Undefined outside `asOwner`. */
export const refusedAsOwner = (path: string): string | undefined =>
  process.getuid?.() === 0 && process.geteuid?.() !== 0
    ? `root opens it as the user ${process.geteuid?.()}, who owns its directory and may not read it; ` +
      `move it elsewhere, or run: chown -h ${process.geteuid?.()} ${path}`
    : undefined;
