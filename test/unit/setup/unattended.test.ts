import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { readTokenFile } from '../../../cli/files/token-file.ts';
import { type Asker, DEFAULT_ANSWERS } from '../../../cli/setup/ask.ts';
import { agreeOnHost } from '../../../cli/setup/interview.ts';
import { type Line, summaryOf } from '../../../cli/setup/summary.ts';
import type { World } from '../../../cli/setup/world.ts';
import { EXIT } from '../../../src/vocabulary/errors.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { type Flags, worldIn } from './world.ts';

const directory = mkdtempSync(join(tmpdir(), 'arctic-setup-'));
t.teardown(() => rmSync(directory, { recursive: true }));

const worldOf = worldIn(directory);
const ignore = () => {};
const planIn = (world: World) => agreeOnHost(world, {}, ignore, ignore);
const unattended = (flags: Flags = {}) => planIn(worldOf(flags, undefined, DEFAULT_ANSWERS));

/** A person who accepts the first questions, gives these answers from the summary on, and goes ahead. */
function attended(...answers: (string | boolean)[]) {
  let isAtSummary = false;
  const answer = (kind: keyof Asker) => async (question: { readonly flag: string }) => {
    isAtSummary ||= question.flag === 'unattended';
    return (isAtSummary ? answers.shift() : undefined) ?? DEFAULT_ANSWERS[kind](question as never);
  };
  const person = {
    ...DEFAULT_ANSWERS,
    text: answer('text'),
    choose: answer('choose'),
    confirm: answer('confirm'),
  } as Asker;
  return planIn(worldOf({ first: true }, person, person));
}

t.test('a script has the plan of --first and Enter', async (t) => {
  const plan = await unattended();
  t.strictSame(plan, await attended());
  t.has(plan, {
    transport: 'auto',
    reach: ['10.2.0.0/16'],
    uplinks: { uplinks: ['wan0', 'wan1'] },
    license: { customer: 'cust_self', maxNodes: 1_000, maxServices: 2_000 },
  });
  t.has((await unattended({ 'max-nodes': '40' })).license, { maxNodes: 40, maxServices: 2_000 });
});

t.test('each answer in the summary has flags that give the same plan', async (t) => {
  const pem = (type: string) => `${import.meta.dirname}/../api/tls/test.${type}`;
  const cases: readonly [Line['key'], (string | boolean)[], Flags][] = [
    ['join', ['first'], { first: true }],
    ['name', ['hq'], { name: 'hq' }],
    ['parent', ['lan'], { 'parent-interface': 'lan' }],
    ['address', ['192.0.2.1'], { 'advertise-address': '192.0.2.1' }],
    ['uplinks', ['wan1'], { uplinks: 'wan0', 'standby-uplinks': 'wan1' }],
    ['uplinks', [''], { uplinks: '' }],
    ['tls', ['files', pem('crt'), pem('key')], { 'tls-cert': pem('crt'), 'tls-key': pem('key') }],
    ['reach', ['full'], { 'next-role': 'full' }],
    ['reach', ['limited', '10.7.0.0/16'], { 'next-reach': '10.7.0.0/16' }],
    ['nextClients', ['10.1.0.0/24'], { 'next-client-networks': '10.1.0.0/24' }],
    ['license', ['issue', 'acme'], { customer: 'acme' }],
    ['expires', ['90d'], { 'license-expires': '90d' }],
    ['root', ['/root/keys'], { 'license-root': '/root/keys' }],
  ];
  const lines = summaryOf(worldOf({}, DEFAULT_ANSWERS, DEFAULT_ANSWERS), await attended());
  for (const { key } of lines)
    t.ok(
      cases.some(([one]) => one === key),
      `${key} has a case`,
    );
  for (const [key, answers, flags] of cases)
    t.strictSame(await unattended(flags), await attended(key, ...answers), JSON.stringify(flags));
});

t.test('flags that contradict each other are refused', async (t) => {
  for (const [flags, fault] of [
    [{ 'tls-cert': '/etc/cert.pem' }, /give both --tls-cert and --tls-key/],
    [{ 'next-role': 'full', 'next-reach': '10.0.0.0/8' }, /this flag applies only to a limited member/],
    [{ closed: false }, /--no-closed: this flag was removed/],
    [{ 'next-reach': '10.0.0.1/8' }, /--next-reach: .* host bits/],
    [{ 'max-nodes': '0' }, /--max-nodes: it must be 1 or more/],
  ] as const)
    await t.rejects(unattended(flags), fault);
});

t.test('a missing or wrong flag is named', async (t) => {
  const lines = [];
  for (const flags of [
    { 'license-file': '/nowhere' },
    { customer: 'a b' },
    ...[
      { name: '' },
      { 'parent-interface': 'nope0' },
      { 'tls-cert': '/nowhere', 'tls-key': 'x' },
      { 'license-expires': '2001-01-01' },
      { 'advertise-address': 'a b' },
      { 'license-file': 'x' },
    ].map((one) => ({ customer: 'acme', ...one })),
  ]) {
    const refusal = await unattended(flags).catch((error) => error);
    t.equal(refusal.exit, EXIT.usage, JSON.stringify(flags));
    lines.push(`${JSON.stringify(flags)}\n  ${refusal.message}\n`);
  }
  matchSnapshot(t, 'setup/wrong-flags', lines.join(''));
});

t.test('a token comes from a file or stdin, and a refusal shows none of the text', async (t) => {
  const token = `sec_${'a'.repeat(43)}@10.0.0.2:8080`;
  const fromStdin = (text: string) => readTokenFile({ readAll: async () => text }, '-');
  for (const text of [
    `\uFEFF${token}\u200B\r\n`,
    `Invitation inv_1 created.\nRun this command.\n\n  arctic setup --join ${token}\n`,
    JSON.stringify({ id: 'inv_1', token, reach: [] }, null, 2),
  ])
    t.equal(await fromStdin(text), token);
  await t.rejects(fromStdin('\n'), /^stdin is empty/);
  for (const text of ['hunter2', token.slice(4), token.replace('aa', 'a'), `${token}\n${token}\n`])
    await t.rejects(fromStdin(text), {
      message: /^stdin does not contain exactly one complete invitation\. To get/,
    });
  const path = join(directory, 'token');
  const fromFile = () => readTokenFile({ readAll: async () => '' }, path);
  await t.rejects(fromFile(), /cannot read the invitation from .*token: /);
  writeFileSync(path, `${token}\n`);
  t.equal(await fromFile(), token);
});
