/**
 * Builds the KCP core without sockets with AddressSanitizer and UndefinedBehaviorSanitizer and lets it live under a virtual
 * clock: code and field against their definitions, flows over links that lose, reorder and repeat, members that say
 * anything, strangers, paths that drop what is long. FUZZ_SECONDS sets how long (CPU time).
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { compileProgram } from '../../ops/lab/compiler.ts';
import { firstSeed } from '../seeds.ts';

const HERE = dirname(fileURLToPath(import.meta.url));
const NATIVE = join(HERE, '..', '..', 'src', 'native');
const HEADERS = join(dirname(dirname(process.execPath)), 'include', 'node');
const seconds = process.env['FUZZ_SECONDS'] ?? '5';
const seed = String(firstSeed(1));

t.test('the core keeps to its memory and its promises', { timeout: 900_000 }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'arctic-fuzz-'));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  const program = join(directory, 'core');
  const core = readdirSync(join(NATIVE, 'kcp')).filter(
    (name) => name.endsWith('.cc') && !name.startsWith('endpoint'),
  );
  const flags = [
    '-std=c++17',
    '-g',
    '-O1',
    '-Wall',
    '-Wextra',
    '-Werror',
    '-D_GNU_SOURCE',
    '-fsanitize=address,undefined',
    '-fno-sanitize-recover=all',
    ...(existsSync(HEADERS) ? [`-I${HEADERS}`] : []),
  ];
  const inputs = [
    join(HERE, 'kcp', 'core.cc'),
    join(HERE, 'kcp', 'paths.cc'),
    join(HERE, 'kcp', 'association.cc'),
    join(HERE, 'kcp', 'bundles.cc'),
    ...core.map((name) => join(NATIVE, 'kcp', name)),
    ...['gf256', 'reed_solomon'].map((name) => join(NATIVE, 'parity', `${name}.cc`)),
    join(NATIVE, 'line', 'ledger.cc'),
    join(NATIVE, 'line', 'model.cc'),
    ...['aead', 'aegis128l', 'keys', 'traffic_key'].map((name) => join(NATIVE, 'crypto', `${name}.cc`)),
    '-l:libcrypto.so.3',
    '-lpthread',
  ];
  compileProgram('g++', flags, inputs, program);
  t.match(execFileSync(program, [seconds, seed]).toString(), /^rounds [1-9]\d*, [1-9]\d* bytes carried/);
});
