/** A backup put back on hosts whose directories are not all alike. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { openLog } from '../../../events/log/log.ts';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { loadOrCreatePeerKey } from '../../../src/identity/peer-key.ts';
import { systemClock, systemRandom } from '../../../src/vocabulary/clock.ts';
import { agentStarted, operator } from '../events/given-log.ts';
import { createHome } from './run-cli.ts';

/** A host that has run, and its backup. */
async function backedUp(t: Test) {
  const home = createHome();
  t.teardown(() => home.remove());
  const host = (name: string) => ({
    DATA_DIR: join(home.directory, name, 'data'),
    CONFIG_DIR: join(home.directory, name, 'etc'),
  });
  const old = host('old');
  for (const directory of [old.DATA_DIR, join(old.CONFIG_DIR, 'trust-roots')])
    mkdirSync(directory, { recursive: true });
  const identity = loadOrCreatePeerKey(join(old.DATA_DIR, 'peer.key'), { random: systemRandom });
  const log = openLog(
    { path: join(old.DATA_DIR, 'arctic.db'), origin: identity.peerId },
    {
      signer: identity,
      clock: systemClock,
      random: systemRandom,
      onError: (error) => {
        throw error;
      },
    },
  );
  log.append([agentStarted], operator);
  log.close();
  writeFileSync(join(old.CONFIG_DIR, 'arctic.env'), 'LOG_LEVEL=warn\n');
  writeFileSync(join(old.CONFIG_DIR, 'trust-roots', 'acme.pub'), 'a root\n');
  const file = join(home.directory, 'backup.tar.gz');
  const taken = await home.run(['backup', file], { env: old });
  t.equal(taken.code, 0, taken.stderr);
  return { home, file, old, host };
}

t.test('settings come back also where they are on another file system than the log', async (t) => {
  const { home, file, host } = await backedUp(t);
  const { CONFIG_DIR } = host('new');
  // A tmpfs on every Linux.
  const DATA_DIR = mkdtempSync('/dev/shm/arctic-restore-');
  t.teardown(() => rmSync(DATA_DIR, { recursive: true, force: true }));
  mkdirSync(CONFIG_DIR, { recursive: true });
  t.not(statSync(DATA_DIR).dev, statSync(CONFIG_DIR).dev);
  const restored = await home.run(['restore', file, '--yes'], { env: { DATA_DIR, CONFIG_DIR } });
  t.equal(restored.code, 0, restored.stderr);
  t.same(readdirSync(DATA_DIR).sort(), ['arctic.db', 'arctic.db.lock', 'backup.mark', 'peer.key']);
  t.equal(readFileSync(join(CONFIG_DIR, 'arctic.env'), 'utf8'), 'LOG_LEVEL=warn\n');
  t.same(readdirSync(join(CONFIG_DIR, 'trust-roots')), ['acme.pub']);
  t.equal(statSync(join(CONFIG_DIR, 'arctic.env')).mode & 0o777, 0o600);
  t.equal(statSync(join(CONFIG_DIR, 'trust-roots', 'acme.pub')).mode & 0o777, 0o644);
});

t.test(
  'a restore that fails leaves the log as it was, and its unit running',
  { skip: process.getuid?.() === 0 ? false : 'mounting needs root' },
  async (t) => {
    const { home, file, old } = await backedUp(t);
    rmSync(join(old.CONFIG_DIR, 'arctic.env'));
    const before = readdirSync(old.DATA_DIR);
    const key = statSync(join(old.DATA_DIR, 'peer.key')).ino;
    const bin = join(home.directory, 'bin');
    const said = join(home.directory, 'said');
    mkdirSync(bin);
    // What systemd is asked for is all that is looked at; there may be none here.
    writeFileSync(join(bin, 'systemctl'), `#!/bin/sh\necho "$1" >>${said}\n`, { mode: 0o755 });
    // In mounts of its own: a host that systemd has booted, with an /etc that cannot be written.
    const script = `mount -t tmpfs none /run && mkdir -p /run/systemd/system &&
      mount --bind -o ro ${old.CONFIG_DIR} ${old.CONFIG_DIR} && exec "$@" restore ${file} --yes`;
    const failed = spawnSync('unshare', ['-m', 'sh', '-c', script, 'sh', ...arcticCommand()], {
      env: { ...old, PATH: `${bin}:${process.env['PATH']}`, HOME: home.directory },
      encoding: 'utf8',
    });
    t.match(failed.stderr, /^Error: cannot write .*arctic\.env: the file system is read-only/);
    t.same(readFileSync(said, 'utf8').trim().split('\n'), ['is-active', 'stop', 'start']);
    t.same(readdirSync(old.DATA_DIR), before);
    t.equal(statSync(join(old.DATA_DIR, 'peer.key')).ino, key);
  },
);
