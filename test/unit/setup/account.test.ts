/** The border between root and the unit's user. The user's links point at a file of the test that only root may open. */
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  existsSync,
  lchownSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { makeBackup } from '../../../cli/files/backup-archive.ts';
import { hasBackup, markBackup } from '../../../cli/files/backup-mark.ts';
import { obstacleToUser } from '../../../cli/setup/account.ts';
import { renderUnit } from '../../../cli/setup/unit.ts';
import { openLog, openLogReader } from '../../../events/log/log.ts';
import { accountOver } from '../../../events/log/owner.ts';
import { IN_NEW_NETWORK } from '../../../ops/lab/sysctl-baseline.ts';
import { ACCOUNT_SCRIPT, LAB_USER } from '../../../ops/lab/unit-limits.ts';
import { readSavedGuard } from '../../../src/host/saved-guard.ts';
import { loadOrCreatePeerKey, readPeerKey } from '../../../src/identity/peer-key.ts';
import { takeBack } from '../../../src/identity/take-back.ts';
import { installedPath } from '../../../src/installation.ts';
import { systemClock, systemRandom } from '../../../src/vocabulary/clock.ts';
import { temporaryDirectory } from '../events/given-log.ts';

const ROOT_ONLY = { skip: process.getuid?.() === 0 ? false : 'changing owners needs root' };
const AS_USER = `setpriv --reuid=${LAB_USER} --regid=${LAB_USER} --clear-groups`;
/** As a unit without a user runs. */
const AS_CONFINED_ROOT = 'setpriv --bounding-set=-all --inh-caps=-all';

function open(directory: string) {
  const signer = loadOrCreatePeerKey(join(directory, 'peer.key'), { random: systemRandom });
  const deps = { signer, clock: systemClock, random: systemRandom, onError: () => {} };
  return openLog({ path: join(directory, 'arctic.db'), origin: signer.peerId }, deps);
}

/** The files of an agent that has run as root, and those of a stranger that only root may read. */
function host(t: Test) {
  const base = temporaryDirectory(t);
  chmodSync(base, 0o755);
  const [dataDir = '', configDir = '', closed = ''] = ['data', 'config', 'closed'].map((name) => {
    mkdirSync(join(base, name), { mode: 0o700 });
    return join(base, name);
  });
  for (const directory of [dataDir, closed]) open(directory).close();
  mkdirSync(join(configDir, 'trust-roots'), { mode: 0o700 });
  for (const name of ['arctic.env', 'guard.json', 'recovery.token', 'api.key', 'trust-roots/root.pub'])
    writeFileSync(join(configDir, name), name, { mode: 0o600 });
  writeFileSync(join(base, 'systemctl'), '', { mode: 0o755 });
  /** In mounts and a network of its own, because the scripts change /run, /dev, /etc/systemd and /proc/net. */
  const sh = (script: string, env: Record<string, string> = {}) =>
    spawnSync(
      'unshare',
      [
        '-m',
        ...IN_NEW_NETWORK,
        'sh',
        '-ec',
        `for d in /run /dev/net /etc/systemd; do mount -t tmpfs none $d; done; ${script}`,
      ],
      {
        cwd: base,
        env: { PATH: `${base}:${process.env['PATH']}`, DATA_DIR: dataDir, CONFIG_DIR: configDir, ...env },
        encoding: 'utf8',
      },
    );
  const prepare = (env: Record<string, string> = {}) =>
    sh(`sh '${ACCOUNT_SCRIPT}' prepare`, {
      USER: `${LAB_USER}`,
      ARCTIC_TLS_COPIES: join(base, 'tls'),
      ...env,
    });
  /** The user replaces one of its files with a link. */
  const link = (path: string, target: string): void => {
    symlinkSync(target, `${path}.link`);
    lchownSync(`${path}.link`, LAB_USER, LAB_USER);
    renameSync(`${path}.link`, path);
  };
  const can = (as: string, commands: readonly string[]): string[] =>
    sh(commands.map((one) => `if ${as} sh -c '${one}' >/dev/null; then echo '${one}'; fi`).join('\n'))
      .stdout.split('\n')
      .slice(0, -1);
  return { base, dataDir, configDir, closed, sh, prepare, link, can };
}

t.test('the user gets its own files, and no setting', ROOT_ONLY, async (t) => {
  const { configDir, prepare, can } = host(t);
  for (const _ of ['first', 'second'])
    t.match(prepare({ API_TLS_KEY: join(configDir, 'api.key') }), { status: 0, stderr: /^$/ });
  const allowed = [
    'cat data/peer.key; : >>data/arctic.db && : >data/new',
    'grep guard config/guard.json && : >config/guard/guard.json.new',
    ': >config/recovery.token',
    'cat config/trust-roots/root.pub',
    'grep api.key tls/API_TLS_KEY',
  ];
  const forbidden = [
    'cat config/arctic.env',
    ': >config/setup.json',
    ': >config/trust-roots/new.pub',
    ': >>config/trust-roots/root.pub',
    'mv config/trust-roots config/guard/',
    'ln -sf arctic.env config/recovery.token',
    'ln -sf arctic.env config/guard.json',
    'ln -sf arctic.env tls/new',
  ];
  t.strictSame(can(AS_USER, [...allowed, ...forbidden]), allowed);
  t.same(can(AS_CONFINED_ROOT, ['cat config/guard.json']), ['cat config/guard.json'], 'an older boot guard');
});

t.test("root follows none of the user's links", ROOT_ONLY, async (t) => {
  const { base, dataDir, configDir, closed, prepare, link } = host(t);
  const secret = join(closed, 'peer.key');
  const before = [readdirSync(closed), readFileSync(secret, 'utf8'), statSync(secret).uid];
  writeFileSync(join(configDir, 'guard.json'), '{"format":1,"chains":[],"sets":[]}');
  prepare();
  t.ok(await readSavedGuard(configDir));
  const reader = openLogReader({ path: join(dataDir, 'arctic.db') });
  t.equal(statSync(join(dataDir, 'arctic.db-shm')).uid, LAB_USER, "SQLite's files are the user's");
  reader.close();

  for (const name of ['peer.key', 'backup.mark', 'api.key']) link(join(dataDir, name), secret);
  link(join(configDir, 'guard/guard.json'), secret);
  t.throws(() => readPeerKey(join(dataDir, 'peer.key')), /root opens it as the user 917/);
  await t.rejects(readSavedGuard(configDir), /EACCES/);
  t.equal(hasBackup(dataDir, 'peer_1'), undefined);
  const source = { dataDir, configDir, tls: undefined, version: 'v1', now: 0 };
  await t.rejects(
    makeBackup(join(base, 'backup'), source, () => {}),
    /EACCES/,
  );
  markBackup(dataDir, 'peer_1');
  t.equal(hasBackup(dataDir, 'peer_1'), true, 'the mark replaces the link');
  link(join(dataDir, 'alive.mark'), secret);
  link(join(dataDir, 'arctic.db'), join(closed, 'arctic.db'));
  link(join(dataDir, 'before-restore-Z'), closed);
  for (const path of ['arctic.db', 'before-restore-Z/arctic.db'])
    t.throws(() => openLogReader({ path: join(dataDir, path) }), /cannot be read/);
  t.same([process.geteuid?.(), process.getegid?.()], [0, 0]);

  t.equal(prepare({ API_TLS_KEY: join(dataDir, 'api.key') }).status, 0);
  t.notOk(existsSync(join(base, 'tls/API_TLS_KEY')));
  const inner = join(dataDir, 'inner');
  mkdirSync(inner);
  chownSync(inner, LAB_USER, LAB_USER);
  link(join(inner, 'arctic.env'), secret);
  takeBack({ dataDir, configDir });
  t.same(
    [statSync(inner).uid, readdirSync(inner)],
    [0, []],
    'a restore may copy settings into such a directory',
  );
  t.notMatch(`${readdirSync(dataDir)} ${readdirSync(join(configDir, 'guard'))}`, /key|alive|guard|restore/);
  t.same([readdirSync(closed), readFileSync(secret, 'utf8'), statSync(secret).uid], before);
});

t.test(
  'root takes the files back unless an agent runs, and the unit lends them again',
  ROOT_ONLY,
  async (t) => {
    const { dataDir, configDir, prepare, can } = host(t);
    const running = open(dataDir);
    prepare();
    t.throws(() => takeBack({ dataDir, configDir }), /another agent is running/);
    t.ok(accountOver(dataDir));
    running.close();
    takeBack({ dataDir, configDir });
    t.notOk(accountOver(dataDir));
    const write = ': >>data/arctic.db && : >>data/history.mark && : >>config/guard.json';
    t.same(can(AS_USER, [write]), []);
    writeFileSync(join(dataDir, 'history.mark'), '', { mode: 0o600 });
    prepare();
    t.same(can(AS_USER, [write]), [write]);
  },
);

/** The user's entries in directories that are root's already, as a kill during the take-back leaves them. */
function interrupted(t: Test) {
  const scene = host(t);
  const { dataDir, configDir, closed, prepare, link, can } = scene;
  const secret = join(closed, 'peer.key');
  prepare();
  const make = `cd data && : >"$(printf "a\\377")" && mkfifo fifo && mkdir -m 777 inner && chmod 666 arctic.db && ln -s ${secret} inner/link`;
  t.same(can(AS_USER, [make]).length, 1);
  for (const name of ['peer.key', 'backup.mark', 'agent.log']) link(join(dataDir, name), secret);
  link(join(configDir, 'guard/guard.json.new'), secret);
  for (const path of [dataDir, join(dataDir, 'inner'), join(configDir, 'guard')]) chownSync(path, 0, -1);
  return { ...scene, secret };
}

t.test("a directory of root that still has the user's links is not trusted", ROOT_ONLY, async (t) => {
  const { base, dataDir, configDir, secret, sh } = interrupted(t);
  const before = readFileSync(secret, 'utf8');
  t.throws(() => readPeerKey(join(dataDir, 'peer.key')), /root opens it as the user 917/);
  const source = { dataDir, configDir, tls: undefined, version: 'v1', now: 0 };
  await t.rejects(
    makeBackup(join(base, 'backup'), source, () => {}),
    /EACCES/,
  );
  markBackup(dataDir, 'peer_1');
  t.equal(readFileSync(secret, 'utf8'), before);

  takeBack({ dataDir, configDir });
  t.equal(sh('find data config/guard ! -uid 0 -o -perm /022 -o ! -type f ! -type d').stdout, '');
});

t.test('a hard link stops the take-back, and the unit does not lend its file', ROOT_ONLY, async (t) => {
  const { dataDir, configDir, closed, prepare } = host(t);
  const [secret, name] = [join(closed, 'peer.key'), join(dataDir, 'alive.mark')];
  prepare();
  // The user can do this where fs.protected_hardlinks is 0.
  linkSync(secret, name);
  for (const _ of ['first', 'second'])
    t.throws(() => takeBack({ dataDir, configDir }), /"alive.mark" is a hard link/);
  t.equal(prepare().status, 0);
  t.equal(statSync(secret).uid, 0);
  unlinkSync(name);
  takeBack({ dataDir, configDir });
  t.equal(statSync(join(dataDir, 'arctic.db')).uid, 0);
});

t.test('a unit without a user gets every file back', ROOT_ONLY, async (t) => {
  const { dataDir, configDir, closed, prepare, link, can } = host(t);
  prepare();
  link(join(dataDir, 'alive.mark'), join(closed, 'peer.key'));
  const layout = {
    program: ['/usr/bin/arctic', 'agent'],
    environmentFile: '',
    dataDir,
    configDir,
    environment: {},
  };
  t.match(renderUnit({ ...layout, asRoot: true }), /^ExecStartPre=-\+\/usr\/bin\/arctic agent --take-back$/m);
  takeBack({ dataDir, configDir });
  const needed = 'cat data/peer.key && : >>data/arctic.db && : >config/new && grep guard config/guard.json';
  t.same(can(AS_CONFINED_ROOT, [needed]), [needed]);
});

t.test('directories that cannot be divided keep the agent as root', ROOT_ONLY, async (t) => {
  const { base, dataDir, configDir, closed, prepare } = host(t);
  const layout = { program: ['/usr/bin/arctic'], environmentFile: '', dataDir, configDir, environment: {} };
  const obstacle = (change: object) => obstacleToUser({ ...layout, ...change }, '');
  t.match(obstacle({ configDir: dataDir }), /data is inside DATA_DIR/);
  t.match(obstacle({ environment: { API_TLS_KEY: join(dataDir, 'tls') } }), /tls is inside DATA_DIR/);
  t.match(obstacle({ dataDir: base, configDir: '/etc/arctic' }), /DATA_DIR also holds/);
  t.equal(obstacle({ dataDir: join(closed, 'data') }), `${closed} is not accessible to other users`);
  t.match(prepare({ CONFIG_DIR: join(dataDir, 'etc') }), { status: 3, stderr: /arctic agent install/ });

  prepare();
  mkdirSync(join(dataDir, 'other'));
  t.equal(prepare().status, 0, 'no entry that the user could make or rename gets it back to root');
  chownSync(closed, 1_000, 1_000);
  t.equal(
    accountOver(join(closed, 'arctic.db')),
    undefined,
    "root reads its own copy in a person's directory",
  );
});

t.test('systemd rates the exposure of the unit 2.6 or less', async (t) => {
  const argv = ['security', '--offline=true', '--threshold=26', installedPath('ops/systemd/arctic.service')];
  const { status, stdout = '' } = spawnSync('systemd-analyze', argv, { encoding: 'utf8' });
  if (!stdout?.includes('Overall exposure')) return t.comment('this needs systemd-analyze 250 or later');
  t.equal(status, 0, 'the rating', { stdout });
});
