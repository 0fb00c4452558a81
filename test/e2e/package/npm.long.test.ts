/** Installing the committed sources with npm. Needs the registry. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { ROOT, run } from '../../../ops/package/steps.ts';
import { clusterThatCarries } from './main-job.ts';

const directory = mkdtempSync(join(tmpdir(), 'arctic-npm-'));
t.teardown(() => rmSync(directory, { recursive: true }));
const clone = join(directory, 'clone');
run(['git', 'clone', '--quiet', ROOT, clone]);
const LONG = { timeout: 1_800_000 };

function npm(cwd: string, argv: readonly string[], more: Readonly<Record<string, string>> = {}): string {
  const own = Object.entries(process.env).filter(([name]) => !name.startsWith('npm_'));
  // Without optimisation, SQLite compiles in a tenth of the time.
  const quick = { CFLAGS: '-O0', npm_config_build_from_source: 'true', npm_config_prefer_offline: 'true' };
  return run(['npm', ...argv], {
    cwd,
    env: { ...Object.fromEntries(own), ...quick, TMPDIR: directory, ...more },
  });
}

t.test('a registry that is out of reach ends the build', LONG, async (t) => {
  const env = { npm_config_registry: 'http://127.0.0.1:9', npm_config_cache: join(directory, 'cache') };
  t.throws(
    () => run(['unshare', '--net', 'npm', 'run', 'build'], { cwd: clone, env: { ...process.env, ...env } }),
    /installing node_modules \.\.\..*the npm registry is out of reach/s,
  );
});

t.test('the tarball of a clean clone', LONG, async (t) => {
  npm(clone, ['pack']);
  const packed = join(clone, readdirSync(clone).find((name) => name.endsWith('.tgz')) ?? '');
  const install = (name: string, env = {}) => {
    npm(directory, ['install', '--global', `--prefix=${join(directory, name)}`, packed], env);
    return join(directory, name, 'bin/arctic');
  };
  const { lab, member } = await clusterThatCarries(t, [install('whole')]);
  const { agent, token } = member(0);
  const alone = install('without-compiler', { CC: 'false', CXX: 'false' });
  const { stdout } = await lab.exec('entry', [
    'env',
    `HOME=${directory}`,
    alone,
    'peers',
    'list',
    '--url',
    agent.url,
    '--token',
    token,
  ]);
  t.match(stdout, 'exit', 'the command line needs no compiler');
});

t.test('a git URL', LONG, async (t) => {
  const project = join(directory, 'project');
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{}');
  npm(project, ['install', `git+file://${clone}`]);
  await clusterThatCarries(t, [join(project, 'node_modules/.bin/arctic')]);
});
