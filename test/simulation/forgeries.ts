/** A limited member signs arbitrary events of any type and version. Every reader at the head office must still answer. */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Test } from 'tap';
import { CATALOGUE } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import { GENESIS_HASH, hashOf, signTransaction } from '../../events/proof/chain.ts';
import { PEER, samplesFor } from '../../fixtures/histories/samples.ts';
import { OPERATIONS } from '../../src/api/schemas/operations.ts';
import { createIds, newEventId } from '../../src/vocabulary/ids.ts';
import { formatHlc } from '../../src/vocabulary/time/hlc.ts';
import { createHarness } from '../unit/api/harness.ts';
import { createHome } from '../unit/cli/run-cli.ts';
import { newIdentity } from '../unit/local-peer.ts';
import { seededRandom } from './virtual-clock.ts';

/** CPU time for one command or request, the agent's and the command line's together. */
const MAX_CPU_MS = 20_000;
/** The thief writes this into the data of its events. Only an export may show it. */
const MARK = 'FORGED';
const OWN_CLIENT = `cli_${'7'.repeat(26)}`;
const JUNK: readonly unknown[] = [
  null,
  7,
  MARK,
  `${MARK}\u001b]0;x\u0007`,
  [],
  [null],
  { toString: null },
  { name: MARK },
];

export async function readForgeries(t: Test, seed: number, count: number): Promise<void> {
  const random = seededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random.fraction() * items.length)] as T;
  const hq = createHarness(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const fileOf = (name: string) => join(home.directory, name);
  const url = `http://127.0.0.1:${(await hq.listening()).port}`;
  const arctic = async (...args: string[]) => {
    const { code, stdout, stderr } = await home.run(args);
    if (code !== 0) throw new Error(`arctic ${args.join(' ')}: ${code} ${stderr}`);
    return stdout;
  };
  writeFileSync(fileOf('license.json'), JSON.stringify(hq.license()));
  await arctic('bootstrap', '--url', url, '--license-file', fileOf('license.json'), '--name', 'hq');
  await arctic('cluster', 'close');
  const thief = newIdentity();
  hq.admit('paris', { identity: thief, endpoint: 'http://127.0.0.1:1' });
  const system = { kind: 'system', id: null, address: null } as const;
  const by = { actor: system, correlationId: 'cor_test' };
  hq.log.append([{ type: 'peer.updated', entity: thief.peerId, data: { version: 'v1.11.0' } }], by);
  await arctic('peers', 'update', 'paris', '--role', 'limited', '--reach', '10.2.0.0/16');
  await arctic('services', 'create', '--target-peer', 'paris', '--name', 'web');
  await arctic('routes', 'add', '--service', 'web', '--priority', '1', '--dest-cidr', '10.1.0.0/24');
  const entityOf = (type: string) => hq.log.read({ types: [type] })[0]?.entity ?? '';
  const [service, route, admin] = ['service.created', 'route.added', 'credential.created'].map(entityOf);
  const since = hq.log.head;

  const key = Buffer.from(thief.publicKey).toString('base64');
  const samples = samplesFor({ 1: key, 2: key }).filter(({ type }) => CATALOGUE[type].stream === 'config');
  /** Each type in turn, aimed at the head office's things: valid, or of a version that no schema covers. */
  function forge(index: number) {
    const { type, entity, data } = samples[index % samples.length] ?? pick(samples);
    const victim = pick([hq.identity.peerId, thief.peerId]);
    const aimed = JSON.parse(
      JSON.stringify({ entity, data })
        .replaceAll(new RegExp(`${PEER[1]}|${PEER[2]}`, 'g'), victim)
        .replaceAll(/svc_\w{26}/g, service ?? '')
        .replaceAll(/rte_\w{26}/g, route ?? '')
        .replaceAll(/cli_\w{26}/g, admin ?? ''),
    );
    if (typeof aimed.data.name === 'string') aimed.data.name = MARK;
    if (type === 'peer.raised') aimed.data.undoes = Array.from({ length: 220 }, () => newEventId(ids));
    const version = type === 'peer.left' || index < 4 ? 2 : pick([1, 1, 2, 65_535]);
    const junk = Object.keys(aimed.data).flatMap((field) => (pick([0, 1]) ? [[field, pick(JUNK)]] : []));
    return {
      type: version > 1 && random.fraction() < 0.1 ? 'tariff.changed' : type,
      version,
      entity: pick([aimed.entity, aimed.entity, aimed.entity, service, route, `routes:${service}`, 'x']),
      data: version === 1 ? aimed.data : Object.fromEntries(junk),
      actor: pick([system, { kind: 'client', id: admin, address: null }]),
    };
  }
  /** Events that count, with text that would steer a terminal, and with the head office as the subject of their data. */
  const credential = {
    ...samples.find(({ type }) => type === 'credential.created')?.data,
    client_id: admin,
    shared: false,
  };
  const facts = [
    { type: 'credential.created', entity: OWN_CLIENT, data: credential },
    { type: 'credential.named', entity: OWN_CLIENT, data: { name: 'a\u009b2J\u202e' } },
    {
      type: 'peer.updated',
      entity: thief.peerId,
      data: { version: 'v1.11.0\u001b[2J\n', endpoints: ['http://[\u001b\u009b'] },
    },
  ].map((fact) => ({ ...fact, version: 1, actor: system }));
  const ids = createIds({ clock: hq.clock, random });
  let prev_hash = GENESIS_HASH;
  const events = Array.from({ length: count }, (_, index) => {
    const place = { id: newEventId(ids), origin: thief.peerId, stream: 'config', seq: index + 1, prev_hash };
    const event = {
      ...place,
      hlc: formatHlc(hq.clock.now(), 0),
      correlation_id: `cor_${index}`,
      ...(facts[count - 1 - index] ?? forge(index)),
    };
    prev_hash = hashOf(event as AnyEvent);
    return { ...event, hash: prev_hash, signature: signTransaction(thief, prev_hash) } as AnyEvent;
  });

  const slow: string[] = [];
  let longest = 0;
  async function timed<T>(what: string, job: () => Promise<T>): Promise<T> {
    const before = process.cpuUsage();
    const result = await job();
    const { user, system } = process.cpuUsage(before);
    const ms = Math.round((user + system) / 1_000);
    if (ms > MAX_CPU_MS) slow.push(`${what}: ${ms} ms`);
    if (ms > longest) t.comment(`${what}: ${ms} ms`);
    longest = Math.max(longest, ms);
    return result;
  }
  for (let at = 0; at < count; at += 250) {
    const batch = hq.log.receiving(thief.peerId, thief.publicKey, events.slice(at, at + 250));
    const outcome = await timed('receiving', () => hq.log.writes.run(batch));
    if (outcome.kind !== 'appended') throw new Error(JSON.stringify(outcome));
  }
  await arctic('services', 'update', 'web', '--bandwidth-limit', '50');

  const database = join(dirname(hq.recoveryFile), 'arctic.db');
  const commands = [
    ...['status', 'status --at now', 'peers list', 'peers get paris', 'services list', 'services get web'],
    ...['routes list --service web', 'credentials list', 'license status', 'cluster status'],
    ...['events list', 'events list --json', `events list --origin ${thief.peerId}`, 'events tail'],
    ...[`events get ${events[20]?.id}`, 'events list --entity web', `events list --db ${database}`],
    ...['web', 'web/1', 'paris', 'hq', 'hq-admin', '10.1.0.0/24'].map((thing) => `history ${thing}`),
    ...['which 10.1.0.7', 'which 10.1.0.7 --at now', 'drift', 'drift --at now', 'usage'],
    ...['replay', 'replay --diff-with 1', `replay --diff-with ${since}`, 'replay --verify'],
    ...[
      `replay --db ${database} --verify`,
      `log verify --full --db ${database}`,
      `history web --db ${database}`,
    ],
    ...[
      'compose export',
      `compose diff ${fileOf('cluster.yaml')}`,
      `compose rollback --to ${since} --dry-run`,
    ],
  ];
  const { client_id, client_secret } = JSON.parse(await arctic('credentials', 'create', '--json'));
  const token = await hq.token(client_id, client_secret);
  const queries: Readonly<Record<string, string>> = {
    '/v1/which': 'address=10.1.0.7',
    '/v1/history': 'of=web',
    '/v1/history/flow': 'address=10.1.0.7',
    '/v1/history/record': 'since=1h&until=now',
    '/v1/names': 'name=web',
    '/v1/problems': 'at=now',
    '/v1/timeline/difference': `from=${since}`,
    '/v1/traffic/samples': `id=${service}`,
    '/v1/measurements': `service=${service}&since=1h&until=now`,
  };
  const paths = Object.keys(OPERATIONS).flatMap((name) => /^GET (\/v1\/[^:*]+)$/.exec(name)?.[1] ?? []);

  async function readAll(when: string): Promise<void> {
    const faults: string[] = [];
    const expect = (what: string, isAnswered: boolean, text: string): void => {
      if (!isAnswered) faults.push(`${what}: ${text.slice(-300)}`);
      if (!what.startsWith('/') && /[^\P{Cc}\n]|\u202e/u.test(text))
        faults.push(`${what} has a control character`);
      if (text.includes(MARK)) faults.push(`${what} shows ${text.substr(text.indexOf(MARK) - 150, 200)}`);
    };
    writeFileSync(
      fileOf('cluster.yaml'),
      (await arctic('compose', 'export'))
        .replaceAll(/\bhq$/gm, 'head')
        .replaceAll('192.0.2.1:8080', new URL(url).host),
    );
    for (const command of commands) {
      const { stdout, stderr } = await timed(command, () => home.run(command.split(' ')));
      expect(command, stdout !== '' && !/^Error/m.test(stderr), stdout + stderr);
    }
    for (const path of paths.filter((one) => one !== '/v1/audit')) {
      const { status, text } = await timed(path, () =>
        hq.send('GET', `${path}?${queries[path] ?? ''}`, { token }),
      );
      expect(path, status === 200, text);
    }
    t.same(faults, [], `every reader answers ${when}, and shows no forged data`);
    const asAdmin = await arctic('events', 'list', '--origin', thief.peerId);
    t.notMatch(
      asAdmin,
      /\/hq-admin|hq-admin created/,
      'no event of the thief passes for one of the head office',
    );

    const exports = ['jsonl', 'csv', 'report'];
    for (const name of exports) {
      const file = fileOf(`${when}.${name}`);
      await timed(name, () => arctic('audit', 'export', '--file', file, '--format', name));
    }
    await arctic('audit', 'export', '--file', fileOf(`${when}.all`));
    for (const name of exports) {
      const against = name === 'jsonl' || name === 'csv' ? [] : ['--against', fileOf(`${when}.all`)];
      await timed(`verify ${name}`, () => arctic('audit', 'verify', fileOf(`${when}.${name}`), ...against));
    }
    const whole = (await hq.send('GET', '/v1/audit?format=csv&without_license=false', { token })).text;
    t.equal(new Set(whole.match(/cor_\d+\b/g)).size, count, 'an export has every forged event');
    const report = (await hq.send('GET', '/v1/audit?format=report', { token })).text;
    t.match(report, /"hq-admin",[^\n]*"service web created/, "the report keeps the operator's name");
  }
  await readAll('before');
  await arctic('peers', 'delete', 'paris', '--yes');
  await readAll('after');
  t.same(slow, [], `each takes less than ${MAX_CPU_MS} ms of CPU`);
}
