import { existsSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { filesOf } from '../../../ops/package/steps.ts';
import { put } from '../../../ops/package/tree.ts';
import { createHome } from '../cli/run-cli.ts';

const DATA = [
  'arctic.db',
  'arctic.db-wal',
  'arctic.db.lock',
  'peer.key',
  'peer.key.retired-2026',
  '.peer.key.71.0123456789ab',
  'history.mark',
  'measurements.db',
  'measurements.db-wal',
  'before-restore-2026-01-02T03-04-05-678Z/peer.key',
  '.backup-a1B2c3/arctic.db',
];
const CONFIG = [
  'recovery.token',
  'guard.json',
  'guard.json.new',
  'trust-roots/root.pub',
  'arctic.env.part-71',
];

const below = (directory: string, names: readonly string[]) => names.map((name) => join(directory, name));

/** An image with an agent's files in these directories, and `more` files. */
async function installed(t: Test, data: string, config: string, more: readonly string[]) {
  const home = createHome();
  t.teardown(() => home.remove());
  const root = join(home.directory, 'image');
  await home.run([
    'agent',
    'install',
    '--root',
    root,
    '--set',
    `DATA_DIR=/${data}`,
    '--set',
    `CONFIG_DIR=/${config}`,
  ]);
  for (const file of [...below(data, DATA), ...below(config, CONFIG), ...more]) put(join(root, file), 'x');
  return {
    root,
    purge: () => home.run(['agent', 'uninstall', '--root', root, '--purge', '--yes']),
    left: () => filesOf(root).filter((file) => file !== 'usr/local/bin/arctic'),
  };
}

t.test("other programs' files stay, also under names that Arctic uses", async (t) => {
  const foreign = [
    ...below('srv/data', [
      'postgres/base',
      'agent.log',
      'arctic.dbx',
      'peer.keytab',
      '.backup-weekly/manifest.json',
    ]),
    ...below('etc/ssl', ['api.key', 'peer.key', 'license.json', 'trust-roots/ca.pem']),
  ];
  const { purge, left } = await installed(t, 'srv/data', 'etc/ssl', foreign);
  t.match(await purge(), {
    code: 0,
    stdout: /^kept .*srv\/data$/m,
    stderr: /contains files that do not belong to Arctic/,
  });
  t.strictSame(left(), foreign.sort());
});

t.test("the default directories keep an operator's files, and no link is followed", async (t) => {
  const foreign = ['opt/tillered/backup.tgz', 'etc/arctic/notes', 'keys/id.pub'];
  const { root, purge, left } = await installed(t, 'opt/tillered', 'etc/arctic', [
    ...foreign,
    'etc/arctic/api.key',
  ]);
  rmSync(join(root, 'etc/arctic/trust-roots'), { recursive: true });
  symlinkSync('../../keys', join(root, 'etc/arctic/trust-roots'));
  await purge();
  t.strictSame(left(), foreign.sort());
});

t.test("directories with only Arctic's files are removed, however they are nested", async (t) => {
  for (const [data, config] of [
    ['a b', 'a b'],
    ['a b/*', 'a b/'],
    ['a b', 'a b/etc'],
  ] as const) {
    const { root, purge } = await installed(t, data, config, [`${data}/agent.log`, `${config}/api.key`]);
    await purge();
    t.notOk(existsSync(join(root, 'a b')), `${data} and ${config}`);
  }
});
