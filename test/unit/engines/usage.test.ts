/** The table in which both engines count payload (src/native/base/usage.h). */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { compileProgram } from '../../../ops/lab/compiler.ts';
import type { UsageRow } from '../../../src/engines/contract.ts';

const directory = mkdtempSync(join(tmpdir(), 'arctic-usage-'));
t.teardown(() => rmSync(directory, { recursive: true, force: true }));
const [source, program] = [
  fileURLToPath(new URL('usage-program.cc', import.meta.url)),
  join(directory, 'usage'),
];
compileProgram('g++', ['-std=c++17', '-pthread', '-Wall', '-Wextra', '-Werror'], [source], program);
const [few = [], again, scan = [], raced = []] = execFileSync(program, {
  encoding: 'utf8',
  maxBuffer: Infinity,
})
  .trimEnd()
  .split('\n')
  .map((line): UsageRow<number>[] => JSON.parse(line));
const bytesOf = (rows: readonly UsageRow<number>[], client: string | null) =>
  rows.find((row) => row[5] === client)?.slice(3, 5);

t.test('each byte is given once, by account, by client and by flow', async (t) => {
  t.strictSame(few.map(String).sort(), [
    '1,2,exit,2,7,10.0.0.1',
    '1,2,exit,5,0,fd00::1',
    '1,2,exit,7,7,',
    '1,3,entry,1,0,,0a000001 c0000201 6 443 1,',
    '1,3,entry,1,0,10.0.0.1',
    `4,2,entry,0,0,,${`fd${'1'.padStart(30, '0')} `.repeat(2)}17 53 0,`,
  ]);
  t.strictSame(again, []);
});

t.test('a scan from a million addresses displaces no large client', async (t) => {
  t.strictSame(bytesOf(scan, null), [60e6, 150e6]);
  t.strictSame(bytesOf(scan, '10.0.0.1'), [0, 100e6]);
  t.strictSame(bytesOf(scan, '10.0.0.2'), [0, 50e6]);
  t.equal(scan.length, 1 + 1024);
  t.ok(
    scan.every(([, , , sent, , client]) => !client?.startsWith('11.') || sent === 60),
    'no client inherits bytes',
  );
});

t.test('a scan fills the table of flows, which says so and still counts the known ones', async (t) => {
  const flows = scan[0]?.[6]?.split(',') ?? [];
  t.equal(flows.filter((flow) => flow.includes(' ')).length, 32_768);
  t.ok(flows.includes('?'));
  t.ok(flows.includes('0a000001 c0000201 6 443 100000000'));
});

t.test('no byte is lost while another thread takes', async (t) => {
  t.strictSame(bytesOf(raced, null), [1e6, 2e6]);
  t.strictSame(bytesOf(raced, '10.0.0.7'), [1e5, 2e5]);
});
