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

const FILES: readonly (readonly [string, RegExp])[] = [
  [HEAD + times(50_000, (n) => service(n, 'none')), /list has more than 10000 entries/],
  [`[${'a, '.repeat(1_500_000)}]`, /list has more than 10000 entries/],
  [HEAD + service(0, `[${'a, '.repeat(1_500_000)}]`), /more than 300000 entries in all/],
  [times(300_000, (n) => `k${n}: 1\n`), /mapping has more than 100 keys/],
  ['['.repeat(200_000), /more than 32 levels/],
  [']'.repeat(4_000_000), /not valid YAML/],
  [`version: ${'${'.repeat(2_000_000)}`, /more than 8192 characters/],
  [
    HEAD + service(0, `&r [${'{priority: 1},'.repeat(5_000)}]`) + times(500, (n) => service(n, '*r')),
    /aliases repeat more than 8 MiB/,
  ],
];

t.test('a compose file is refused with the limit that it exceeds', async (t) => {
  for (const [text, said] of FILES)
    t.match(capped('"$@" compose validate input', text), { status: 3, said }, said.source);
  t.match(capped('"$@" compose fmt input', FILES[3]?.[0]), { status: 3, said: /100 keys/ });
});

t.test('endless input ends at a limit', async (t) => {
  t.match(capped('"$@" compose validate /dev/zero'), { status: 3, said: /larger than 8 MiB/ });
  t.match(capped('yes | "$@" compose validate -'), { status: 3, said: /larger than 8 MiB/ });
  t.match(capped('"$@" compose validate input --env-file /dev/zero'), {
    status: 3,
    said: /larger than 1 MiB/,
  });
  t.match(capped('yes a,b,c | "$@" audit verify -'), {
    status: 1,
    said: /not an audit export[^$]*after 1000 faults/,
  });
});

t.test('a valid file with many aliases is read and formatted', async (t) => {
  const text =
    HEAD +
    service(0, '&r [{priority: 1, dest_cidr: 10.0.0.0/8}]') +
    times(2_000, (n) => service(n + 1, '*r'));
  t.match(capped('"$@" compose fmt input && "$@" compose validate input', text), {
    status: 0,
    said: /2001 routes/,
  });
});

t.test('no variable makes the parser print a file', async (t) => {
  t.notMatch(
    capped('LOG_STREAM=1 LOG_TOKENS=1 "$@" compose validate input', `# secret\n${HEAD}`).said,
    /secret/,
  );
});
