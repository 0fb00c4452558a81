/** Every step of every remedy, against the real table of commands and on each kind of host. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';
import { flagsOf, namesOf, parseArguments } from '../../../cli/parse/arguments.ts';
import { GROUPS } from '../../../cli/table.ts';
import { examplesOf, PEER, peer, WELL } from '../../../fixtures/conditions.ts';
import { retiredWordsIn } from '../../../ops/docs/retired-words.ts';
import { evaluate } from '../../../src/health/evaluate.ts';
import type { Facts } from '../../../src/health/facts.ts';
import { CONDITIONS } from '../../../src/health/table.ts';

const findingsOn = (host: Partial<Facts>) =>
  CONDITIONS.flatMap((condition) =>
    examplesOf(condition.code).flatMap((facts) => evaluate({ ...facts, ...host }, [condition]).findings),
  );
const stepsOn = (host: Partial<Facts>) =>
  findingsOn(host).flatMap(({ code, steps }) => steps.map((one) => ({ code, ...one })));

const ON_A_BRANCH = { ownRole: { ...WELL.ownRole, isLimited: true, otherFull: ['hq'] } };

/** Throws for an unknown command or flag, and for a wrong number of arguments. */
function parse(line: string) {
  const parsed = parseArguments(line.split(' ').slice(1), GROUPS);
  if (parsed.kind !== 'command') throw new Error(`${line} is no command`);
  return parsed.command;
}

const arcticLine = (command: string | null) => /^(?:sudo )?(arctic .*)/.exec(command ?? '')?.[1];

t.test('every example raises its condition', async (t) => {
  for (const condition of CONDITIONS)
    for (const [index, facts] of examplesOf(condition.code).entries())
      t.ok(evaluate(facts, [condition]).findings[0]?.steps.length, `${condition.code} ${index}`);
});

t.test('each command exists, and its step has the right that the command needs', async (t) => {
  t.throws(() => parse('arctic peers delete'), /PEER/, 'the parser notices a missing argument');
  t.throws(() => parse('arctic peers list --nonsense'), /unknown flag/, 'and an unknown flag');
  for (const { code, command, right } of stepsOn({})) {
    const line = arcticLine(command);
    if (line === undefined) continue;
    const { changes, actsOn } = parse(line);
    if (actsOn === 'this host') t.equal(right, 'root', `${code}: ${line}`);
    else if (changes) t.match(right, /^(credential|full_member)$/, `${code}: ${line}`);
  }
});

t.test('the commands that no example reaches exist too', async (t) => {
  const folder = new URL('../../../src/health/', import.meta.url);
  const lines = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .flatMap((name) => [
      ...readFileSync(new URL(name, folder), 'utf8').matchAll(
        /(?<=, |^ +)(?:'(arctic [^']+)'|`(arctic [^`]+)`)/gm,
      ),
    ])
    .map(
      ([, plain, template = '']) =>
        plain ?? template.replaceAll(/\$\{[^}]* \? '([^']*)'[^}]*\}/g, '$1').replaceAll(/\$\{[^}]*\}/g, 'X'),
    )
    // A template with another template inside is left to the examples.
    .filter((line) => !line.includes('${'));
  t.ok(lines.length > 80, `${lines.length} commands`);
  for (const line of lines) t.doesNotThrow(() => parse(line), line);
});

t.test('the commands and flags that error messages name exist', async (t) => {
  const root = new URL('../../../', import.meta.url);
  const files = ['src', 'events', 'cli'].flatMap((room) =>
    readdirSync(new URL(room, root), { recursive: true, encoding: 'utf8' }).flatMap((name) =>
      /\.tsx?$/.test(name) ? `${room}/${name}` : [],
    ),
  );
  const known = new Map(
    GROUPS.flatMap((group) =>
      group.commands.flatMap((one) => namesOf(group, one).map((name) => [name, one] as const)),
    ),
  );
  // The three exceptions are labels in protocols.
  const mentions = files.flatMap((file) => [
    ...readFileSync(new URL(file, root), 'utf8').matchAll(
      /(?<=['`"]|: )arctic (?!v1|event stream|port test)([a-z]+)( (?:root )?[a-z][a-z-]*)?([^'`";\n]*)/g,
    ),
  ]);
  t.ok(mentions.length > 300, `${mentions.length} mentions`);
  const wrong = mentions.filter(([, noun = '', verb = '', rest = '']) => {
    const command = known.get(noun + verb) ?? known.get(noun);
    if (command === undefined) return verb !== '' || !GROUPS.some(({ name }) => name === noun);
    const flags = flagsOf(command).flatMap(({ name }) => [`--${name}`, `--no-${name}`]);
    return (rest.split(/[|,)]|\. /)[0]?.match(/--[a-z][a-z\d-]*/g) ?? []).some(
      (flag) => !flags.includes(flag),
    );
  });
  t.same(
    wrong.map(([line]) => line),
    [],
  );
});

t.test('a shell can read each command, and no text hides one', async (t) => {
  const steps = stepsOn({});
  const script = steps.flatMap(({ command }) => command ?? []).join('\n');
  t.has(spawnSync('sh', ['-n'], { input: script, encoding: 'utf8' }), { status: 0, stderr: '' });
  for (const { code, text } of steps) {
    t.notMatch(text, /\b(arctic|systemctl|journalctl) [a-z]/, code);
    t.match(text, /^[A-Z].*\.$/, code);
  }
});

t.test("causes and steps use the glossary's words", async (t) => {
  const texts = [...CONDITIONS.map(({ summary }) => summary), ...stepsOn({}).map(({ text }) => text)];
  t.same(
    texts.filter((text) => retiredWordsIn(text).length > 0),
    [],
  );
});

t.test('a limited member is told to run only what its role allows', async (t) => {
  const fullOnly =
    /^arctic (peers (add|invite|delete|replace)|license install|cluster (close|unlock)|services reverse)|--(role|client-networks|peer) /;
  const steps = stepsOn(ON_A_BRANCH).filter(({ command }) => fullOnly.test(command ?? ''));
  t.ok(steps.length > 20);
  for (const { code, command, host } of steps) t.match(host, /^hq$|full member/, `${code}: ${command}`);
});

t.test('a limited member changes only its own unlocked services', async (t) => {
  const hostFor = (change: object) =>
    evaluate({ ...WELL, ...ON_A_BRANCH, services: [{ ...WELL.services[0], routes: 0, ...change }] })
      .findings[0]?.steps[0]?.host;
  t.same([hostFor({}), hostFor({ isLocked: true }), hostFor({ fromHere: false })], [null, 'hq', 'hq']);
});

t.test('only a full member is told to replace a peer that is merely unreachable', async (t) => {
  const silent = { ...WELL, ...peer({ state: 'unreachable', isBehindNat: true }) };
  const commandsOf = (facts: Facts) =>
    evaluate(facts).findings[0]?.steps.map(({ command, host }) => [command, host]);
  const checks = [
    [null, null],
    ['arctic doctor', PEER.name],
  ];
  const hint = [`arctic peers update ${PEER.name} --address HOST:PORT`, null];
  t.same(commandsOf({ ...silent, ...ON_A_BRANCH }), checks.toSpliced(1, 0, hint));
  t.same(commandsOf(silent), [...checks, [`arctic peers invite --replace ${PEER.id}`, null]]);
});

t.test('a branch gets no warning about a branch with which it shares no service', async (t) => {
  const tried = { ...PEER.tried, api: 'connection timeout' };
  for (const state of ['active', 'pending', 'unreachable']) {
    const severities = (isUnrelated: boolean) =>
      new Set(
        evaluate({ ...WELL, ...ON_A_BRANCH, ...peer({ state, tried, isUnrelated }) }).findings.map(
          ({ severity }) => severity,
        ),
      );
    t.same([...severities(true)], ['info'], state);
    t.notOk(severities(false).has('info'), state);
  }
});

t.test("in a container, no step controls the agent's unit", async (t) => {
  const local = stepsOn({ host: { ...WELL.host, isInContainer: true } }).filter(({ host }) => host === null);
  t.same(
    local.filter(({ command }) =>
      /^(systemctl (start|stop|restart)|journalctl -u) arctic( |$)/.test(command ?? ''),
    ),
    [],
  );
});

t.test('the page of conditions has an anchor for each code', async (t) => {
  const page = readFileSync(new URL('../../../ops/docs/conditions.md', import.meta.url), 'utf8');
  const headings = [...page.matchAll(/^### (.+)$/gm)].map(([, code]) => code);
  t.same(headings.sort(), CONDITIONS.map(({ code }) => code).sort());
});

t.test('a full member that has moved gives its address to a branch', async (t) => {
  const ownRole = { ...WELL.ownRole, name: 'hq', otherLimited: [PEER.name] };
  const step = evaluate({ ...WELL, ownRole, ...peer({ state: 'unreachable' }) }).findings[0]?.steps.find(
    ({ command }) => command === 'arctic peers update hq --address HOST:PORT',
  );
  t.match(step, { host: PEER.name, text: /address, give it to/ });
});
