// Takes a clean clone to where it can check, build, test or show itself: `prepare.mjs check|lint|build|test|demo|package`.
// npm runs two more modes: `bundle` before it packs, and `binaries` on the host that installs the packed result.
// Plain JavaScript on Node built-ins only, because node_modules may not exist yet. Each step first looks whether it is
// needed, so a second run does nothing and takes a fraction of a second. Nothing depends on install scripts.
import { spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cacheOf } from './code-cache.mjs';
import { describeCommit } from './commit.mjs';
import { gypEnvironment } from './node-headers.mjs';
import { recordObjects, removeStaleObjects } from './object-files.mjs';
import { findProgram, installPrograms, missingPrograms, PROGRAMS_OF_MODE, systemPath } from './programs.mjs';

export const ROOT = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const SCRATCH = join(ROOT, '.lab');
const LOG = join(SCRATCH, 'prepare.log');
const NATIVE_LOG = join(SCRATCH, 'prepare-add-ons.log');
const MODULES = join(ROOT, 'node_modules');
const NATIVE = join(ROOT, 'src', 'native');
const NATIVE_BUILD = join(NATIVE, 'build');
const ADDONS = ['arctic_native.node', 'arctic_relay.node'].map((name) => join(NATIVE_BUILD, 'Release', name));
const DIST = join(ROOT, 'dist');
const BUNDLER = join(ROOT, 'ops', 'setup', 'bundle.mjs');
const BUNDLE = join(DIST, 'cli', 'program.cjs');
const { engines } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const OLDEST_NODE = Number(engines.node.replace('>=', ''));
// Together they stay below a minute.
const NETWORK_TIMEOUT_MS = 20_000;
const OFFLINE_TIMEOUT_MS = 35_000;

const MODES = Object.keys(PROGRAMS_OF_MODE);
const WHOLE_BUILD = ['build', 'test', 'demo'];
// SQLite compiles at -O1 in a fraction of the time of its own -O3. `build` and the packages keep -O3.
const QUICK_SQLITE = ['test', 'demo'];

function say(text) {
  process.stderr.write(`prepare: ${text}\n`);
}

/** Runs a program with its output in the log; on failure the end of the log is part of the error. */
async function run(program, argv, { logFile = LOG, ...options } = {}) {
  mkdirSync(SCRATCH, { recursive: true });
  const log = openSync(logFile, 'w');
  const child = spawn(program, argv, {
    cwd: ROOT,
    env: { ...process.env, PATH: systemPath() },
    ...options,
    stdio: ['ignore', log, log],
  });
  closeSync(log);
  const { status, signal, error } = await new Promise((resolve) => {
    child.on('error', (error) => resolve({ error }));
    child.on('exit', (status, signal) => resolve({ status, signal }));
  });
  if (status === 0) return;
  const cause = error?.message ?? (signal === null ? `exit code ${status}` : `signal ${signal}`);
  const tail = readFileSync(logFile, 'utf8').trimEnd().split('\n').slice(-25).join('\n');
  throw new Error(
    `${program} ${argv.join(' ')} failed (${cause}); the end of ${relative(ROOT, logFile)}:\n${tail}`,
  );
}

/** Files below the directories whose name the pattern matches, sorted. Skips build output, which a compiler may be changing. */
function filesBelow(directories, pattern) {
  return directories
    .filter((directory) => existsSync(join(ROOT, directory)))
    .flatMap((directory) =>
      readdirSync(join(ROOT, directory), { withFileTypes: true }).flatMap((entry) => {
        if (entry.name === 'build' || entry.name === 'node_modules') return [];
        if (entry.isDirectory()) return filesBelow([join(directory, entry.name)], pattern);
        return entry.isFile() && pattern.test(entry.name) ? [join(ROOT, directory, entry.name)] : [];
      }),
    )
    .sort();
}

function digestOf(files, ...also) {
  const hash = createHash('sha256').update(JSON.stringify(also));
  for (const file of files) {
    hash.update(`\0${relative(ROOT, file)}\0`).update(existsSync(file) ? readFileSync(file) : 'absent');
  }
  return hash.digest('hex');
}

function readStamp(file) {
  return existsSync(file) ? readFileSync(file, 'utf8').trim() : undefined;
}

// What a compiled add-on is tied to beside its sources.
const RUNTIME = [process.version, process.versions.modules, process.platform, process.arch];

const nativeSources = () => filesBelow(['src'], /\.(cc|cpp|c|h|hpp|S|gyp|gypi)$/);
const nativeDigest = () => digestOf(nativeSources(), RUNTIME);
const lockDigest = () => digestOf([join(ROOT, 'package-lock.json')]);
const tapDigest = () => digestOf([join(ROOT, '.taprc'), join(MODULES, 'tap', 'package.json')]);
const sourcesDigest = () =>
  digestOf([
    ...filesBelow(['events', 'projections', 'src', 'cli', 'ops/setup', 'ops/systemd'], /^[^.]/),
    ...['tsconfig.json', 'package-lock.json', 'package.json'].map((name) => join(ROOT, name)),
  ]);
/** Shown by `arctic version`. It is also the stamp of dist. */
const describeBuild = () => JSON.stringify({ ...describeCommit(ROOT), id: sourcesDigest().slice(0, 12) });

function distIsComplete() {
  const list = join(DIST, 'files.json');
  if (!existsSync(list)) return false;
  const files = Object.entries(JSON.parse(readFileSync(list, 'utf8')));
  return files.every(([name, size]) => statSync(join(ROOT, name), { throwIfNoEntry: false })?.size === size);
}

/**
 * True when npm's own record of the tree holds every package of the lock file at its version, so that a developer's
 * `npm install` is not thrown away and done again.
 */
function modulesMatchLock() {
  const record = join(MODULES, '.package-lock.json');
  if (!existsSync(record)) return false;
  const installed = JSON.parse(readFileSync(record, 'utf8')).packages;
  const wanted = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')).packages;
  return Object.entries(wanted).every(
    ([path, entry]) => path === '' || entry.optional === true || installed[path]?.version === entry.version,
  );
}

/** True when all that `npm ci` misses in the lock file is other platforms' optional packages: those it names without a version. */
function onlyForeignPackagesMissing() {
  const complaints = readFileSync(LOG, 'utf8').match(/^npm error (Missing|Invalid): .*$/gm) ?? [];
  return complaints.length > 0 && complaints.every((line) => /Missing: \S+@ from lock file$/.test(line));
}

/** npm itself would retry every package for minutes. A mirror without the ping endpoint answers 4xx. */
function registryAnswers() {
  const argv = ['ping', '--loglevel=error', '--fetch-retries=0'];
  const options = { cwd: ROOT, encoding: 'utf8', timeout: NETWORK_TIMEOUT_MS, killSignal: 'SIGKILL' };
  const { status, stderr } = spawnSync('npm', argv, options);
  return status === 0 || /code E4\d\d/.test(stderr);
}

async function installModules() {
  if (registryAnswers()) return npmInstall(['--fetch-retries=1', `--fetch-timeout=${NETWORK_TIMEOUT_MS}`]);
  say("the npm registry does not answer; trying npm's cache");
  try {
    await npmInstall(['--offline'], { timeout: OFFLINE_TIMEOUT_MS, killSignal: 'SIGKILL' });
  } catch {
    throw new Error(
      "cannot install node_modules: the npm registry is out of reach, and installing from npm's cache failed. " +
        "Check the network and 'npm config get registry', then run this again.",
    );
  }
}

async function npmInstall(more, limits = {}) {
  // An outer npm passes its own flags on in the environment.
  const own = ['--global=false', '--dry-run=false', '--include=dev', '--include=optional', '--loglevel=warn'];
  const options = ['--ignore-scripts', '--no-audit', '--no-fund', ...own, ...more];
  // `npm ci` would delete the compiled SQLite.
  if (existsSync(MODULES_STAMP)) return run('npm', ['install', '--no-save', ...options], limits);
  try {
    await run('npm', ['ci', ...options], limits);
  } catch (error) {
    // A lock file written against a registry that lacks some platforms' binaries has no entries for them, which `npm ci`
    // refuses on every platform. `npm install` takes the same locked versions, checked against the same hashes.
    if (!existsSync(LOG) || !onlyForeignPackagesMissing()) throw error;
    await run('npm', ['install', '--no-save', ...options], limits);
  }
}

const MODULES_STAMP = join(MODULES, '.arctic-prepared');
const TAP_STAMP = join(MODULES, '.arctic-tap-built');
const NATIVE_STAMP = join(NATIVE_BUILD, '.arctic-sources');
const DIST_STAMP = join(DIST, '.arctic-sources');

/** npm's copy, which is there before node_modules is, and in a package without development dependencies. */
const NPM_NODE_GYP = [
  process.env.npm_config_node_gyp,
  join(dirname(dirname(process.execPath)), 'lib/node_modules/npm/node_modules/node-gyp/bin/node-gyp.js'),
].find((path) => path !== undefined && existsSync(path));
const OWN_NODE_GYP = join(MODULES, 'node-gyp', 'bin', 'node-gyp.js');

async function nodeGyp(commands, directory, { variables = {}, logFile = LOG, early = false, gyp = [] }) {
  const program = !early && existsSync(OWN_NODE_GYP) ? OWN_NODE_GYP : NPM_NODE_GYP;
  const env = gypEnvironment({ ...process.env, ...variables, PATH: systemPath() });
  if (env.npm_config_nodedir === undefined && commands[0] !== 'build')
    say(`this host has no headers for Node ${process.version} (Debian: libnode-dev); downloading them`);
  const argv = [program, ...commands, '--release', '--jobs=max', '-C', directory, '--', ...gyp];
  await run(process.execPath, argv, { env, logFile });
}

const STANDARD_HEADERS =
  'algorithm array atomic deque functional map memory mutex optional string unordered_map unordered_set variant vector';

/**
 * Parsing the standard library takes a third of the add-ons' compile time, so this does it once, with the flags that gyp chose.
 * The machine code is the same. Only the demo uses it, because it would hide a missing #include from the tests.
 */
async function compileWithStandardHeaders(options) {
  await nodeGyp(['configure'], NATIVE, options);
  writeFileSync(join(NATIVE_BUILD, 'standard.h'), STANDARD_HEADERS.replaceAll(/(\w+) ?/g, '#include <$1>\n'));
  const flags = '$(DEFS_Release) $(CFLAGS_Release) $(CFLAGS_CC_Release) $(CPPFLAGS) $(CXXFLAGS)';
  // The compiler picks the file in this directory that fits its flags.
  mkdirSync(join(NATIVE_BUILD, 'standard.h.gch'));
  for (const target of ADDONS.map((file) => basename(file, '.node'))) {
    const rule = `headers: ; $(CXX) ${flags} -x c++-header standard.h -o standard.h.gch/${target}`;
    const argv = ['-C', NATIVE_BUILD, '-f', `${target}.target.mk`, `--eval=${rule}`, 'headers'];
    await run('make', argv, { logFile: options.logFile });
  }
  const variables = { CXXFLAGS: `${process.env.CXXFLAGS ?? ''} -include standard.h` };
  await nodeGyp(['build'], NATIVE, { ...options, variables });
  rmSync(join(NATIVE_BUILD, 'standard.h.gch'), { recursive: true });
}

/** Compiles only the files that an edit concerns. make itself notices other flags in the environment. */
async function compileChanged(options) {
  const compiler = spawnSync('sh', ['-c', `${process.env.CXX ?? 'g++'} --version`], {
    encoding: 'utf8',
  }).stdout;
  const inputs = {
    toolchain: digestOf(filesBelow(['src'], /\.gypi?$/), RUNTIME, compiler),
    sources: Object.fromEntries(nativeSources().map((file) => [relative(NATIVE, file), digestOf([file])])),
  };
  removeStaleObjects(NATIVE_BUILD, inputs);
  try {
    await nodeGyp(['configure', 'build'], NATIVE, options);
  } finally {
    recordObjects(NATIVE_BUILD, inputs);
  }
}

/** Undefined if npm left the optional dependency out. */
const sqliteDirectory = () =>
  createRequire(import.meta.url)
    .resolve.paths('better-sqlite3')
    .map((modules) => join(modules, 'better-sqlite3'))
    .find((directory) => existsSync(directory));

/** Loaded in a process of its own: a broken binary must not take this one down, nor stay mapped while it is rebuilt. */
function sqliteLoads() {
  const script = "new (require('better-sqlite3'))(':memory:').close()";
  return spawnSync(process.execPath, ['-e', script], { cwd: ROOT, stdio: 'ignore' }).status === 0;
}

/** False for the binary that comes with better-sqlite3, which lacks some protections of hardening.gypi. */
const sqliteIsHardened = () => existsSync(join(sqliteDirectory(), 'build', '.arctic-hardened'));

/** Marks a quick build of SQLite. node-gyp deletes it with the next build. */
const quickMark = () => join(sqliteDirectory(), 'build', '.arctic-quick');

const lacksSqlite = (mode) => WHOLE_BUILD.includes(mode) && sqliteDirectory() === undefined;

const PROGRAMS_STEP = {
  doing: 'installing missing programs',
  modes: MODES,
  needed: (mode) => missingPrograms(mode).length > 0,
  act: (mode) => installPrograms(missingPrograms(mode), run),
};

const MODULES_STEP = {
  doing: 'installing node_modules',
  modes: MODES.filter((mode) => mode !== 'binaries'),
  needed: (mode) => readStamp(MODULES_STAMP) !== lockDigest() || lacksSqlite(mode),
  async act(mode) {
    if (!modulesMatchLock() || lacksSqlite(mode)) await installModules();
    writeFileSync(MODULES_STAMP, `${lockDigest()}\n`);
  },
};

const ADDONS_STEP = {
  doing: 'compiling the native add-ons, up to four minutes of CPU time',
  modes: [...WHOLE_BUILD, 'binaries'],
  needed: () => !ADDONS.every(existsSync) || readStamp(NATIVE_STAMP) !== nativeDigest(),
  async act(mode, early) {
    const digest = nativeDigest();
    const options = { logFile: NATIVE_LOG, early };
    // After a failure the add-ons fit no sources, not even those of the last stamp.
    rmSync(NATIVE_STAMP, { force: true });
    const isFirst = !existsSync(NATIVE_BUILD);
    if (mode === 'demo' && isFirst && process.env.CXX === undefined)
      await compileWithStandardHeaders(options);
    else await compileChanged(options);
    writeFileSync(NATIVE_STAMP, `${digest}\n`);
  },
};

/** npm packs no cache. The host that installs the result makes one for its own Node. */
const CODE_CACHE_STEP = {
  doing: 'making the code cache',
  modes: WHOLE_BUILD,
  needed: () => existsSync(BUNDLE) && !existsSync(cacheOf(BUNDLE)),
  // Flags in NODE_OPTIONS would give a cache that the agent cannot use.
  act: () =>
    run(process.execPath, [join(ROOT, 'ops', 'setup', 'make-code-cache.mjs'), BUNDLE], {
      env: { ...process.env, NODE_OPTIONS: '' },
    }),
};

const LATER_STEPS = [
  {
    doing: 'compiling SQLite',
    modes: [...WHOLE_BUILD, 'binaries'],
    needed: (mode) =>
      !sqliteLoads() || !sqliteIsHardened() || (!QUICK_SQLITE.includes(mode) && existsSync(quickMark())),
    async act(mode) {
      const directory = sqliteDirectory();
      if (directory === undefined) throw new Error('npm could not install better-sqlite3');
      const quick = QUICK_SQLITE.includes(mode);
      const level = quick ? '-O1' : '';
      const { CFLAGS = '', CXXFLAGS = '' } = process.env;
      const variables = { CFLAGS: `${level} ${CFLAGS}`, CXXFLAGS: `${level} ${CXXFLAGS}` };
      await nodeGyp(['rebuild'], directory, {
        variables,
        gyp: ['-Dforce_build=1', '-I', join(NATIVE, 'hardening.gypi')],
      });
      writeFileSync(join(directory, 'build', '.arctic-hardened'), '');
      if (quick) writeFileSync(quickMark(), '');
      if (!sqliteLoads())
        throw new Error('better-sqlite3 was built but does not load; remove node_modules and run again');
    },
  },
  {
    doing: 'bundling dist',
    modes: [...WHOLE_BUILD, 'bundle', 'package'],
    needed: () => readStamp(DIST_STAMP) !== describeBuild() || !distIsComplete(),
    async act() {
      const build = describeBuild();
      const next = join(SCRATCH, 'dist-next');
      rmSync(next, { recursive: true, force: true });
      await run(process.execPath, [BUNDLER, next, build]);
      chmodSync(join(next, 'cli', 'main.js'), 0o755);
      writeFileSync(join(next, '.arctic-sources'), `${build}\n`);
      rmSync(DIST, { recursive: true, force: true });
      renameSync(next, DIST);
    },
  },
  CODE_CACHE_STEP,
  {
    doing: 'building the test runner',
    modes: ['test'],
    needed: () => readStamp(TAP_STAMP) !== tapDigest(),
    async act() {
      // tap composes its test class from the plugins .taprc names; until then it loads TypeScript 7 and fails.
      await run(process.execPath, [join(MODULES, 'tap', 'dist', 'esm', 'run.mjs'), 'build']);
      writeFileSync(TAP_STAMP, `${tapDigest()}\n`);
    },
  },
];

function checkNode() {
  if (Number.parseInt(process.versions.node, 10) < OLDEST_NODE) {
    throw new Error(
      `Arctic needs Node.js ${OLDEST_NODE} or newer, but ${process.execPath} is ${process.version}: install a newer one from nodejs.org.`,
    );
  }
}

const isNeeded = (step, mode) => step.modes.includes(mode) && step.needed(mode);

/** Takes the steps in order. Reports a failure at once, because other steps may still be running. */
async function take(steps, mode, early) {
  try {
    for (const step of steps) {
      if (!isNeeded(step, mode)) continue;
      const begun = Date.now();
      say(`${step.doing} ...`);
      await step.act(mode, early);
      say(`done ${step.doing.split(',')[0]} (${((Date.now() - begun) / 1000).toFixed(1)} s)`);
    }
  } catch (error) {
    say(error.message);
    throw Object.assign(error, { reported: true });
  }
}

/** The add-ons take longest, so they compile beside all other steps: with npm's node-gyp, beside the installation too. */
async function act(mode) {
  await take([PROGRAMS_STEP], mode);
  const early = NPM_NODE_GYP !== undefined && isNeeded(MODULES_STEP, mode);
  if (!early) await take([MODULES_STEP], mode);
  const results = await Promise.allSettled([
    take([ADDONS_STEP], mode, early),
    take([MODULES_STEP, ...LATER_STEPS], mode),
  ]);
  for (const { status, reason } of results) if (status === 'rejected') throw reason;
}

/**
 * Brings the clone to what the mode needs. Two runs at once take turns: the kernel's own file lock is held by `flock`
 * around a child that does the work, so a killed run leaves no stale lock. Throws with what to do about it.
 */
export async function prepare(mode) {
  if (!MODES.includes(mode)) throw new Error(`unknown mode ${mode}; one of ${MODES.join(', ')}`);
  checkNode();
  if (![PROGRAMS_STEP, MODULES_STEP, ADDONS_STEP, ...LATER_STEPS].some((step) => isNeeded(step, mode)))
    return;
  const flock = findProgram('flock');
  if (flock === undefined || process.env.ARCTIC_PREPARE_LOCKED === ROOT) {
    await act(mode);
    return;
  }
  mkdirSync(SCRATCH, { recursive: true });
  const lock = join(SCRATCH, 'prepare.lock');
  const self = [process.execPath, fileURLToPath(import.meta.url), mode];
  const { status, signal } = spawnSync(flock, ['--close', '--exclusive', lock, ...self], {
    cwd: ROOT,
    stdio: ['ignore', 'inherit', 'inherit'],
    env: { ...process.env, ARCTIC_PREPARE_LOCKED: ROOT },
  });
  // The child has said why.
  if (status !== 0) throw Object.assign(new Error(signal ?? `exit code ${status}`), { reported: true });
}

/** `prepare` for a command line: says what went wrong and returns the exit code. */
export async function prepareOrExplain(mode) {
  try {
    await prepare(mode);
    return 0;
  } catch (error) {
    if (error.reported !== true) say(error.message);
    return 1;
  }
}

/** The command line works without the binaries, so their absence does not fail npm's installation. */
async function prepareBinaries() {
  // The command line needs the cache on a host without a compiler too, and runs without it if this fails.
  await take([CODE_CACHE_STEP], 'build').catch(() => {});
  const possible = process.platform === 'linux' && missingPrograms('build').length === 0;
  if (!possible || (await prepareOrExplain('binaries')) !== 0)
    say('installed the command line only; the agent needs Linux, g++, make and python3');
  return 0;
}

if (process.argv[1] !== undefined && fileURLToPath(import.meta.url) === process.argv[1]) {
  const mode = process.argv[2] ?? '';
  process.exitCode = await (mode === 'binaries' ? prepareBinaries() : prepareOrExplain(mode));
}
