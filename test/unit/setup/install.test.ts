import { execFileSync, spawnSync } from 'node:child_process';
import {
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from 'tap';
import { environmentFile } from '../../../cli/config/agent-settings.ts';
import { mergeEnvironment, parseEnvironmentFile } from '../../../cli/config/environment-file.ts';
import { parseSettings } from '../../../cli/setup/install.ts';
import { renderUnit } from '../../../cli/setup/unit.ts';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { IN_NEW_NETWORK } from '../../../ops/lab/sysctl-baseline.ts';
import { readSettings } from '../../../src/settings.ts';
import { createHome } from '../cli/run-cli.ts';

const UNIT = 'etc/systemd/system/arctic.service';
const ENV = 'etc/arctic/arctic.env';
const MAN = 'usr/local/share/man/man1/arctic.1';
/** The installation creates a user. Follows a tmpfs on /run. */
const PRIVATE_ETC = `mkdir /run/upper /run/work && mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work none /etc &&
  mount -t tmpfs none /etc/systemd`;

const valuesOf = (text: string) => parseEnvironmentFile(Buffer.from(text), () => 257).values;
const merged = (text: string, settings: Record<string, string>) =>
  String(mergeEnvironment(Buffer.from(text), settings, () => 257));

t.test('install below a root writes everything once, and says what it left to do', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const root = join(home.directory, 'image');
  const install = async (...more: string[]) => {
    const answer = await home.run(['agent', 'install', '--root', root, '--json', ...more]);
    t.equal(answer.code, 0, answer.stderr);
    return JSON.parse(answer.stdout) as { steps: { what: string; done: string }[]; not_done: string[] };
  };
  const first = await install('--set', 'API_PORT=8090', '--set', 'DATA_DIR=/srv/arctic data');
  t.same([...new Set(first.steps.map(({ done }) => done))], ['created']);
  t.ok(first.not_done.some((line) => line.startsWith('systemctl enable --now')));
  t.equal(statSync(join(root, 'srv/arctic data')).mode & 0o777, 0o700);
  t.equal(statSync(join(root, 'etc/arctic/trust-roots')).mode & 0o777, 0o755);
  t.equal(statSync(join(root, ENV)).mode & 0o777, 0o600);
  const unit = readFileSync(join(root, UNIT), 'utf8');
  t.match(unit, /^ExecStart=\S+ .*main\.[jt]s"? agent$/m);
  t.match(unit, /^ExecStartPre=-\+install .*80-arctic\.rules"? \/run\/udev\/rules\.d\//m);
  t.match(
    unit,
    /^ReadWritePaths="\/srv\/arctic data" -\/etc\/arctic\/guard -\/etc\/arctic\/recovery\.token$/m,
  );
  t.match(
    unit,
    /^RequiresMountsFor="\/srv\/arctic data" \/etc\/arctic$/m,
    'not before the volume of the log',
  );
  t.match(unit, /^AmbientCapabilities=CAP_NET_ADMIN /m, 'the rest is the packaged unit');
  t.match(readFileSync(join(root, MAN), 'utf8'), /^\.TH ARCTIC 1 /);
  t.same(valuesOf(readFileSync(join(root, ENV), 'utf8')), {
    API_PORT: '8090',
    DATA_DIR: '/srv/arctic data',
  });

  const second = await install();
  t.same([...new Set(second.steps.map(({ done }) => done))], ['unchanged']);

  writeFileSync(join(root, 'srv/arctic data/arctic.db'), 'history');
  const removed = await home.run(['agent', 'uninstall', '--root', root, '--yes']);
  t.equal(removed.code, 0, removed.stderr);
  t.notOk(existsSync(join(root, UNIT)) || existsSync(join(root, MAN)));
  t.ok(existsSync(join(root, 'srv/arctic data/arctic.db')), 'the history stays');
  t.equal((await home.run(['agent', 'uninstall', '--root', root, '--purge', '--yes'])).code, 0);
  t.notOk(existsSync(join(root, 'srv/arctic data')) || existsSync(join(root, 'etc/arctic')));
});

t.test('an installation with directories of its own is found by its unit', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const root = join(home.directory, 'image');
  const run = async (...args: string[]) => {
    const answer = await home.run(['agent', ...args, '--root', root, '--json']);
    t.equal(answer.code, 0, answer.stderr);
    return JSON.parse(answer.stdout) as { steps: { what: string; done: string }[] };
  };
  const own = ['--set', 'CONFIG_DIR=/opt/a 100%/etc', '--set', 'DATA_DIR=/opt/a 100%/data'];
  await run('install', ...own);
  const unit = readFileSync(join(root, UNIT), 'utf8');
  t.match(unit, '\nEnvironmentFile=-/opt/a 100%%/etc/arctic.env\n', 'systemd takes no quotes here');
  t.equal(environmentFile({}, root), '/opt/a 100%/etc/arctic.env');
  t.equal(environmentFile({ CONFIG_DIR: '/srv/b' }, root), '/srv/b/arctic.env', 'another agent is meant');

  for (const again of ['upgrade', 'install']) {
    const { steps } = await run(again);
    t.same([...new Set(steps.map(({ done }) => done))], ['unchanged'], again);
  }
  t.equal(readFileSync(join(root, UNIT), 'utf8'), unit);
  t.notOk(existsSync(join(root, 'etc/arctic')), 'nothing is made where it is not');

  await run('install', '--set', 'CONFIG_DIR=/opt/b');
  t.match(
    readFileSync(join(root, UNIT), 'utf8'),
    /^ReadWritePaths="\/opt\/a 100%%\/data" -\/opt\/b\/guard /m,
  );
  t.match(readFileSync(join(root, 'opt/b/arctic.env'), 'utf8'), /^DATA_DIR=/m, 'the log stays its own');

  await run('uninstall', '--purge', '--yes');
  t.notOk(existsSync(join(root, 'opt/a 100%/data')) || existsSync(join(root, 'opt/b')));
});

t.test('systemd takes the unit without a complaint', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const root = join(home.directory, 'image');
  const made = await home.run(['agent', 'install', '--root', root]);
  t.equal(made.code, 0, made.stderr);
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', '--man=no', join(root, UNIT)], {
    encoding: 'utf8',
  });
  if (status === null) return t.comment('systemd-analyze is not installed here');
  t.equal(status, 0, stderr);
  t.notMatch(stderr, /arctic\.service/, 'nothing is said of it');
});

t.test('wrong settings are refused', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const answer = await home.run(['agent', 'install', '--root', home.directory, '--set', 'NOPE=1']);
  t.equal(answer.code, 2);
  t.match(answer.stderr, /--set takes NAME=VALUE with one of API_PORT/);
  t.throws(() => parseSettings(['API_PORT']), /NAME=VALUE/);
  t.notOk(existsSync(join(home.directory, UNIT)));
  const asked = await home.run(['agent', 'uninstall', '--root', home.directory]);
  t.equal(asked.code, 2, 'uninstalling asks, and nobody is there');
});

t.test('settings with which the agent would not start are refused before anything is written', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const root = join(home.directory, 'image');
  const run = (...args: string[]) => home.run(['agent', ...args, '--root', root]);
  const refused = await run('install', '--set', 'API_PORT=80x90');
  t.equal(refused.code, 3);
  t.match(refused.stderr, /API_PORT="80x90" is not usable: .* so nothing was changed/);
  t.notOk(existsSync(root));
  const file = (name: string) => join(import.meta.dirname, '../api/tls', name);
  const [cert, key] = [file('test.crt'), file('test.key')];
  t.ok(readSettings({ API_TLS_CERT: cert, API_TLS_KEY: key }).tls);
  t.throws(() => readSettings({ API_TLS_CERT: key, API_TLS_KEY: key }), /^API_TLS_CERT=.*a certificate/);
  t.throws(() => readSettings({ API_TLS_CERT: cert, API_TLS_KEY: cert }), /^API_TLS_KEY=.*the key of/);

  const every = {
    FIREWALL_OWNER: '0',
    ALLOW_XTABLES: '1',
    OBSERVE_ONLY: '1',
    API_TLS_CERT: '/c',
    API_TLS_KEY: '/k',
  };
  const good = Object.entries(every).flatMap(([name, value]) => ['--set', `${name}=${value}`]);
  const installed = await run('install', ...good);
  t.equal(installed.code, 0, installed.stderr);
  t.same(valuesOf(readFileSync(join(root, ENV), 'utf8')), every);

  // By hand, or by a version that took it.
  writeFileSync(join(root, ENV), 'API_PORT=80x90\nDATA_DIR=data\n');
  t.match((await run('upgrade')).stderr, /API_PORT="80x90"/, 'the agent that runs is not restarted with it');
  const mended = await run('install', '--set', 'API_PORT=8090', '--set', 'DATA_DIR=/srv/data');
  t.equal(mended.code, 0, mended.stderr);
  writeFileSync(join(root, ENV), 'API_PORT=80x90\nDATA_DIR=data\n');
  t.equal((await run('uninstall', '--purge', '--yes')).code, 0, 'and it can be removed');
  t.notOk(existsSync(join(root, 'etc/arctic')));
});

t.test(
  'an agent that runs is not restarted for a setting, and that is said',
  { skip: process.getuid?.() === 0 ? false : 'mounting needs root' },
  async (t) => {
    const home = createHome();
    t.teardown(() => home.remove());
    const bin = join(home.directory, 'bin');
    const said = join(home.directory, 'said');
    mkdirSync(bin);
    writeFileSync(join(bin, 'systemctl'), `#!/bin/sh\necho "$*" >>${said}\n`, { mode: 0o755 });
    // In mounts of its own: a host that systemd has booted, with nothing installed.
    const own = `--set CONFIG_DIR=${home.directory}/etc --set DATA_DIR=${home.directory}/data`;
    const script = `mount --bind -o ro /usr/local/bin /usr/local/bin &&
      mount -t tmpfs none /run && mkdir -p /run/systemd/system && ${PRIVATE_ETC} &&
      mount -t tmpfs none /usr/local/share && "$@" agent install ${own} && echo "" >&2 && : >${said} &&
      "$@" agent install --set API_PORT=8090 && "$@" agent install >/dev/null`;
    const { status, stdout, stderr } = spawnSync(
      'unshare',
      ['-m', 'sh', '-c', script, 'sh', ...arcticCommand()],
      {
        env: { PATH: `${bin}:${process.env['PATH']}`, HOME: home.directory },
        encoding: 'utf8',
      },
    );
    t.equal(status, 0, stderr);
    t.match(stdout, /^not done {2}systemctl restart arctic\.service$/m);
    t.equal(
      stderr.match(/To apply the change, run 'systemctl restart arctic'/g)?.length,
      1,
      'only where something was changed',
    );
    t.notMatch(readFileSync(said, 'utf8'), 'restart');
    t.match(readFileSync(join(home.directory, 'etc/arctic.env'), 'utf8'), /^API_PORT=8090$/m);
  },
);

t.test(
  'what an uninstallation kept is purged by the next one; a read-only /usr hinders neither',
  { skip: process.getuid?.() === 0 ? false : 'mounting needs root' },
  async (t) => {
    const home = createHome();
    t.teardown(() => home.remove());
    const bin = join(home.directory, 'bin');
    mkdirSync(bin);
    const systemctl = `#!/bin/sh
case "$1" in
  disable) test -e /${UNIT} || { echo "Unit file arctic.service does not exist."; exit 1; };;
  is-active) exit 3;;
esac
`;
    writeFileSync(join(bin, 'systemctl'), systemctl, { mode: 0o755 });
    const script = `mount --bind -o ro /usr/local/bin /usr/local/bin &&
      mount -t tmpfs none /run && mkdir -p /run/systemd/system && ${PRIVATE_ETC} &&
      mount -t tmpfs none /opt && mkdir /run/etc && mount -t tmpfs -o ro none /usr/local/share &&
      "$@" agent install --set CONFIG_DIR=/run/etc && "$@" agent uninstall --yes && "$@" agent uninstall --purge --yes`;
    const { status, stdout, stderr } = spawnSync(
      'unshare',
      ['-m', ...IN_NEW_NETWORK, 'sh', '-c', script, 'sh', ...arcticCommand()],
      {
        env: { PATH: `${bin}:${process.env['PATH']}`, HOME: home.directory },
        encoding: 'utf8',
      },
    );
    t.equal(status, 0, stderr);
    t.match(stdout, /^left out {2}\/usr\/local\/share\//m);
    t.match(stdout, /^kept {6}\/opt\/tillered$[\s\S]*^removed {3}\/opt\/tillered$/m);
  },
);

t.test(
  "a program in somebody else's private home is refused: the unit could not run it",
  { skip: process.getuid?.() === 0 ? false : 'mounting needs root' },
  async (t) => {
    const home = createHome();
    t.teardown(() => home.remove());
    const alice = join(home.directory, 'alice');
    const node = join(alice, 'node');
    mkdirSync(alice, { mode: 0o750 });
    writeFileSync(node, '');
    chownSync(alice, 12_345, 12_345);
    const script = `mount --bind "$0" ${node} && ${node} --import=tsx cli/main.ts agent install --set DATA_DIR=${home.directory}/data`;
    const { status, stderr } = spawnSync('unshare', ['-m', 'sh', '-c', script, process.execPath], {
      encoding: 'utf8',
    });
    t.equal(status, 3, stderr);
    t.match(stderr, `would not be able to read its program ${node}`);
    t.notOk(existsSync(join(home.directory, 'data')));
  },
);

t.test('the settings file keeps what a person wrote in it', async (t) => {
  const text = '# mine\nAPI_PORT=1\n\nOTHER=x\n';
  t.equal(
    merged(text, { API_PORT: '2', LOG_LEVEL: 'debug' }),
    '# mine\nAPI_PORT=2\n\nOTHER=x\nLOG_LEVEL=debug\n',
  );
  for (const value of ['plain', 'with space', 'quo"te', 'back\\slash', "it's", '', 'a=b', '[::1]:8080'])
    t.equal(valuesOf(merged('', { X: value }))['X'], value, JSON.stringify(value));
});

t.test('the unit escapes what systemd would read otherwise', async (t) => {
  const options = {
    program: ['/opt/no de/bin/node', '/root/a%b$c/main.js', 'agent'],
    environmentFile: '/etc/arctic/arctic.env',
    dataDir: '/opt/tillered',
    configDir: '/etc/arctic',
    environment: {},
  };
  const unit = renderUnit(options);
  t.match(unit, 'ExecStart="/opt/no de/bin/node" /root/a%%b$$c/main.js agent\n');
  const asRoot = renderUnit({ ...options, asRoot: true });
  t.match(asRoot, /^ProtectHome=read-only$/m, 'a program under /root can be read');
  t.match(
    renderUnit({ ...options, program: ['/root/.nvm/v 24/bin/node', '/opt/main.js', 'agent'] }),
    '\nProtectHome=tmpfs\nTemporaryFileSystem=/root:ro\nBindReadOnlyPaths="/root/.nvm/v 24"',
    "the unit's user sees its program, and nothing else of that home",
  );
  const elsewhere = { ...options, program: ['/usr/bin/arctic', 'agent'] };
  t.match(renderUnit(elsewhere), /^ProtectHome=yes$/m);
  const key = { environment: { API_TLS_KEY: '/root/tls.key' }, asRoot: true };
  for (const needed of [{ dataDir: '/home/arctic' }, key])
    t.match(
      renderUnit({ ...elsewhere, ...needed }),
      /^ProtectHome=read-only$/m,
      `so can ${JSON.stringify(needed)}`,
    );
  const directory = mkdtempSync(join(tmpdir(), 'arctic-unit-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  if (!existsSync('/usr/bin/systemd-analyze')) return;
  const path = join(directory, 'arctic.service');
  writeFileSync(path, unit.replace(/^ExecStart=.*$/m, 'ExecStart=/bin/true'));
  t.doesNotThrow(() => execFileSync('systemd-analyze', ['verify', '--man=no', path], { stdio: 'pipe' }));
});

t.test('the command follows the installation, and everybody can read it under any umask', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const root = join(home.directory, 'image');
  const command = join(root, 'usr/local/bin/arctic');
  mkdirSync(dirname(command), { recursive: true });
  symlinkSync('/opt/arctic-old/dist/cli/main.js', command);
  const umask = process.umask(0o077);
  t.teardown(() => process.umask(umask));
  await home.run(['agent', 'upgrade', '--root', root]);
  const modes = [UNIT, MAN, dirname(MAN), 'usr/local/bin/arctic'].map(
    (path) => statSync(join(root, path)).mode & 0o777,
  );
  t.same(modes, [0o644, 0o644, 0o755, 0o755]);
  t.match(readFileSync(command, 'utf8'), `exec ${process.execPath} `, 'sudo needs no node on its PATH');

  writeFileSync(command, '# mine');
  await home.run(['agent', 'upgrade', '--root', root]);
  t.equal(readFileSync(command, 'utf8'), '# mine', "an operator's own wrapper stays");
  await home.run(['agent', 'uninstall', '--root', root, '--yes']);
  t.notOk(existsSync(join(root, dirname(MAN))));
});

t.test('the help of `arctic agent` shows its flags and its subcommands', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  t.match((await home.run(['agent', '--help'])).stdout, /--cleanup.*--verify-full.*agent upgrade \[FILE\]/s);
});
