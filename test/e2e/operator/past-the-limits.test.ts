/** Oversized input, given to the built program under caps on its heap and CPU time. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';

const directory = t.testdir();
const times = (length: number, line: (n: number) => string) =>
  Array.from({ length }, (_, n) => line(n)).join('');
const HEAD = 'version: v1\npeers: [{name: a, address: "a:1"}, {name: b, address: "b:1"}]\nservices:\n';
const service = (n: number, routes: string) =>
  `- {name: s${n}, source_peer: a, target_peer: b, routes: ${routes}}\n`;

/** `"$@"` in the script is `arctic`. */
function capped(script: string, text = '') {
  writeFileSync(join(directory, 'input'), text);
  const { status, stdout, stderr } = spawnSync(
    'sh',
    ['-c', `ulimit -t 30 && ${script}`, 'sh', ...arcticCommand()],
    {
      cwd: directory,
      env: { PATH: process.env['PATH'], HOME: directory, NODE_OPTIONS: '--max-old-space-size=200' },
      encoding: 'utf8',
    },
  );
  return { status, said: stdout + stderr };
}

/** Each with the limit that its refusal must name. test/unit/cli/refusals.test.ts has the sentences. */
const FILES: readonly (readonly [string, RegExp])[] = [
  [HEAD + times(50_000, (n) => service(n, 'none')), /\b10000\b/],
  [`[${'a, '.repeat(1_500_000)}]`, /\b10000\b/],
  [HEAD + service(0, `[${'a, '.repeat(1_500_000)}]`), /\b300000\b/],
  [times(300_000, (n) => `k${n}: 1\n`), /\b100\b/],
  ['['.repeat(200_000), /\b32\b/],
  [']'.repeat(4_000_000), /YAML/],
  [`version: ${'${'.repeat(2_000_000)}`, /\b8192\b/],
  [
    HEAD + service(0, `&r [${'{priority: 1},'.repeat(5_000)}]`) + times(500, (n) => service(n, '*r')),
    /8 MiB/,
  ],
];

t.test('a compose file is refused with the limit that it exceeds', async (t) => {
  for (const [text, said] of FILES)
    t.match(capped('"$@" compose validate input', text), { status: 3, said }, said.source);
  t.match(capped('"$@" compose fmt input', FILES[3]?.[0]), { status: 3, said: /\b100\b/ });
});

t.test('endless input ends at a limit', async (t) => {
  t.match(capped('"$@" compose validate /dev/zero'), { status: 3, said: /8 MiB/ });
  t.match(capped('yes | "$@" compose validate -'), { status: 3, said: /8 MiB/ });
  t.match(capped('"$@" compose validate input --env-file /dev/zero'), {
    status: 3,
    said: /1 MiB/,
  });
  t.match(capped('yes a,b,c | "$@" audit verify -'), {
    status: 1,
    said: /\b1000 /,
  });
});

t.test('a valid file with many aliases is read and formatted', async (t) => {
  const text =
    HEAD +
    service(0, '&r [{priority: 1, dest_cidr: 10.0.0.0/8}]') +
    times(2_000, (n) => service(n + 1, '*r'));
  t.match(capped('"$@" compose fmt input && "$@" compose validate input --json', text), {
    status: 0,
    said: '"routes": 2001',
  });
});

t.test('no variable makes the parser print a file', async (t) => {
  t.notMatch(
    capped('LOG_STREAM=1 LOG_TOKENS=1 "$@" compose validate input', `# secret\n${HEAD}`).said,
    /secret/,
  );
});
