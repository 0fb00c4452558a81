/** The manual's ways to install with npm, on the package's Node with the newest npm, or at full size with the older ones. Needs the registry. */
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from 'tap';
import { cached } from '../../../ops/lab/cache.ts';
import { requirePrograms } from '../../../ops/lab/packages.ts';
import { IN_NEW_NETWORK, IN_NEW_NETWORK_QUOTED } from '../../../ops/lab/sysctl-baseline.ts';
import { hostBinaries } from '../../../ops/package/binaries.ts';
import { ROOT, run } from '../../../ops/package/steps.ts';
import { treeFiles } from '../../../ops/test/inputs.ts';
import { clusterThatCarries } from './main-job.ts';

const directory = mkdtempSync(join(tmpdir(), 'arctic-npm-'));
t.teardown(() => rmSync(directory, { recursive: true }));
const timeout = 1_800_000;
const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const [node = ''] = hostBinaries().runtime;
const NO_COMPILER = { CC: 'false', CXX: 'false' };
// All installations compile the same sources.
requirePrograms({ ccache: 'ccache' });
const COMPILER = {
  CC: 'ccache gcc',
  CXX: 'ccache g++',
  CCACHE_DIR: cached('ccache', [], () => {}),
  CCACHE_NOHASHDIR: '1',
};

// A result belongs to the tree, which may differ from the last commit.
const clone = join(directory, 'clone');
for (const file of treeFiles(ROOT)) {
  mkdirSync(dirname(join(clone, file)), { recursive: true });
  copyFileSync(join(ROOT, file), join(clone, file));
}
const commit =
  'git init -q; git add -A; git -c user.name=test -c user.email=test@example.com commit -qm tree';
run(['sh', '-ec', commit], { cwd: clone });

/** The commands in a row of the manual's table. */
function recipe(way: string): string[] {
  const page = readFileSync(join(ROOT, 'ops/docs/packaging.md'), 'utf8');
  const [row = ''] = new RegExp(`^\\| ${way} \\|.*`, 'm').exec(page) ?? [];
  return [...row.matchAll(/`(npm [^`]+)`/g)].map(([, command = '']) =>
    command.replace('VERSION', version).replace('/PATH', clone),
  );
}

/** A shell with this npm, whose global packages go to `prefix`. */
function withNpm(wanted: string) {
  const home = join(directory, `npm-${wanted}`);
  const own = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('npm_')));
  const prefix = join(home, 'global');
  const env = {
    ...own,
    ...COMPILER,
    PATH: `${home}/bin:${dirname(node)}:${own['PATH']}`,
    TMPDIR: directory,
    // Without optimisation, SQLite compiles in a tenth of the time.
    CFLAGS: '-O0',
    npm_config_prefix: prefix,
    npm_config_build_from_source: 'true',
    npm_config_prefer_offline: 'true',
  };
  // npm checks its own version against the Node that installs it.
  run(['npm', 'install', '--global', `--prefix=${home}`, `npm@${wanted}`], { env });
  const sh = (cwd: string, script: string, more = {}) =>
    run(['sh', '-ec', script], { cwd, env: { ...env, ...more } });
  return { home, prefix, sh };
}

t.test('a registry that is out of reach ends the build', { timeout }, async (t) => {
  const env = { npm_config_registry: 'http://127.0.0.1:9', npm_config_cache: join(directory, 'cache') };
  t.throws(
    () => run([...IN_NEW_NETWORK, 'npm', 'run', 'build'], { cwd: clone, env: { ...process.env, ...env } }),
    /installing node_modules \.\.\..*the npm registry is out of reach/s,
  );
});

for (const wanted of process.env['ARCTIC_LONG'] === '1' ? ['11', '10'] : ['latest']) {
  t.test(`npm ${wanted}, a tarball`, { timeout }, async (t) => {
    const { prefix, sh } = withNpm(wanted);
    const [pack = '', install = '', compile = ''] = recipe('npm');
    const arctic = join(prefix, 'bin/arctic');
    sh(clone, `${pack}; ${install}`, NO_COMPILER);
    t.throws(
      () => sh(clone, `DATA_DIR=${prefix}/data ${IN_NEW_NETWORK_QUOTED} ${arctic} agent`),
      /'npm run postinstall'/,
    );
    sh(clone, compile);
    const { lab, member } = await clusterThatCarries(t, [node, arctic]);
    const { agent, token } = member(0);
    sh(clone, install, { ...NO_COMPILER, npm_config_prefix: `${prefix}-alone` });
    const alone = ['env', `HOME=${directory}`, node, join(`${prefix}-alone`, 'bin/arctic')];
    const { stdout } = await lab.exec('entry', [
      ...alone,
      'peers',
      'list',
      '--url',
      agent.url,
      '--token',
      token,
    ]);
    t.match(stdout, 'exit', 'the command line needs no compiler');
  });

  t.test(`npm ${wanted}, a git URL`, { timeout }, async (t) => {
    const { home, sh } = withNpm(wanted);
    const project = join(home, 'project');
    const [install = '', compile = ''] = recipe('git URL');
    sh(home, 'mkdir project; echo {} >project/package.json');
    // Older versions run the scripts, and leave SQLite out if it does not compile.
    sh(project, install, wanted === 'latest' ? NO_COMPILER : {});
    sh(project, compile);
    await clusterThatCarries(t, [node, join(project, 'node_modules/.bin/arctic')]);
  });
}
