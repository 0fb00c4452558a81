/** A limited member answers what it likes. The head office's agent and command line must stand it. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import t from 'tap';
import { verdictFrom } from '../../../projections/verdict/verdict.ts';
import { EMPTY_REPORT } from '../../../src/api/state/own-report.ts';
import { countedFault } from '../../../src/vocabulary/time/period.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { createHome } from '../cli/run-cli.ts';
import { withBranch } from './branch.ts';

type Json = ReturnType<typeof JSON.parse>;
/** Gets a well-formed answer. Undefined: the rule has answered by itself. */
type Rule = (path: string, honest: Json, response: ServerResponse) => unknown;

const CONDITION = { code: 'x', severity: 'warning', area: 'host', subject: null, about: null, steps: [] };

t.setTimeout(180_000);
t.test('the answers of a limited member', async (t) => {
  let rule: Rule = (_, honest) => honest;
  let report: Json;
  const server = createServer(async ({ url = '' }, response) => {
    const honest = await hq.send('GET', url, { token: hq.token });
    response.statusCode = honest.status;
    response.setHeader('content-type', 'application/json');
    const answer = rule(url.split('?')[0] ?? '', honest.body, response);
    if (answer !== undefined) response.end(JSON.stringify(answer));
  }).listen(0, '127.0.0.1');
  t.teardown(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const hq = await withBranch(t, `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const { send, token, branch } = hq;
  const lyon = hq.admit('lyon', { endpoint: 'http://127.0.0.1:1' });
  for (const [name, source_peer_id, target_peer_id] of [
    ['own', branch, hq.identity.peerId],
    ['other', hq.identity.peerId, lyon],
  ]) {
    const { body } = await send('POST', '/v1/services', {
      token,
      body: { name, source_peer_id, target_peer_id, on_failure: 'direct' },
    });
    const routes = [{ priority: 1, dest_cidr: '10.2.0.0/24' }];
    await send('POST', `/v1/services/${body.id}/routes`, { token, body: { routes } });
  }
  const home = createHome();
  t.teardown(() => home.remove());
  const env = { ARCTIC_URL: `http://127.0.0.1:${(await hq.listening()).port}`, ARCTIC_TOKEN: token };
  async function arctic(command: string): Promise<string> {
    const { stdout, stderr } = await home.run(command.split(' '), { env });
    return stdout + stderr;
  }
  const ask = (path: string, headers = {}) =>
    send('GET', path, { token, headers: { 'x-arctic-peer': branch, ...headers } });

  await t.test('an answer outside its schema or its bounds is discarded', async (t) => {
    const rules: readonly (readonly [RegExp, Rule])[] = [
      [/schema/, () => ({ services: [null], next_cursor: null })],
      [/schema/, () => ({ services: [{}], next_cursor: null })],
      [/schema/, (_, honest) => ({ ...honest, services: [{ ...honest.services[0], created_at: 'soon' }] })],
      [/not JSON/, (_, __, response) => void response.end('<html>')],
      [/larger than 16 MiB/, (_, honest) => ({ ...honest, more: 'x'.repeat(17 * 1_048_576) })],
      [/more than 1000000 values/, (_, honest) => ({ ...honest, more: Array(1_000_001).fill(0) })],
      [
        /compressed/,
        (_, __, response) => void response.setHeader('content-encoding', 'gzip').end(gzipSync('{}')),
      ],
      [
        /media type/,
        (_, __, response) => void response.setHeader('content-type', 'text/html').end('<script>'),
      ],
      [/status \(302\)/, (_, __, response) => void response.writeHead(302, { location: '/elsewhere' }).end()],
    ];
    for (const [error, one] of rules) {
      rule = one;
      t.match(await ask('/v1/services'), { status: 503, body: { error } }, String(error));
    }
    rule = (_, honest, response) => response.setHeader('set-cookie', 'a=b') && { ...honest, newer: 1 };
    const { status, headers, body } = await ask('/v1/services');
    t.same([status, headers['set-cookie'], body.newer], [200, undefined, 1], 'a newer field passes');
  });

  await t.test('a read whose connection is closed is repeated once', async (t) => {
    for (const [closes, status] of [
      [1, 200],
      [2, 503],
    ] as const) {
      let asked = 0;
      rule = (_, honest, response) => (++asked > closes ? honest : void response.destroy());
      t.same([(await ask('/v1/services')).status, asked], [status, 2]);
    }
  });

  await t.test('an answer that never ends is given up', async (t) => {
    const { after } = hq.clock;
    hq.clock.after = (ms, run) => after(ms === 60_000 ? 200 : ms, run);
    rule = (_, __, response) => void response.write(' ');
    t.match(await ask('/v1/peers'), { status: 503, body: { error: /took over 60 s/ } });
    hq.clock.after = after;
    let page = 0;
    rule = (path, honest) => (path === '/v1/services' ? { services: [], next_cursor: `${page++}` } : honest);
    t.match(
      await arctic('services list'),
      /branch is unknown: the member returned an endless list of services.*/s,
    );
  });

  await t.test('text stays text, also in streams', async (t) => {
    const hostile = '\u001b]0;x\u0007\u009b2J\u202e\nProblems: none';
    const isPlain = (text: string) => !/[^\P{Cc}\n]|\u202e|\nProblems/u.test(text) && text.includes('0;x');
    const [event] = (await send('GET', '/v1/events', { token })).body.events;
    rule = (path, honest) =>
      path === '/v1/events' ? { ...honest, events: [{ ...event, text: hostile }] } : honest;
    t.ok(isPlain(await arctic(`events list --peer ${branch}`)));
    rule = (_, __, response) =>
      Object.assign(response, { statusCode: 403 }) && { error: hostile, code: 'FORBIDDEN' };
    t.ok(isPlain(await arctic(`peers list --peer ${branch}`)));
    const stream =
      (type: string, text: string): Rule =>
      (_, __, response) =>
        void response.setHeader('content-type', type).end(text);
    rule = stream('text/event-stream', `id: 1\ndata: ${JSON.stringify({ ...event, text: hostile })}\n\n`);
    t.ok(isPlain(JSON.parse((await ask('/v1/events')).text.replace('id: 1\ndata: ', '')).text));
    rule = stream('application/x-ndjson', '\u001b]0;x\u0007\n');
    t.ok(isPlain((await ask('/v1/audit')).text));
    const signed = `${JSON.stringify({ name: hostile, other: '\u007f\u0085' })}\n`;
    rule = stream('application/x-ndjson', signed);
    t.equal((await ask('/v1/audit')).text, signed, 'the bytes of an export are signed, and stay');
  });

  await t.test('a member speaks only for its own end of its own services', async (t) => {
    const since = new Date(hq.clock.now()).toISOString();
    const deviations = [
      { side: 'entry', outcome: 'unencrypted', count: 111, since, sample: null, suspect: null },
      { side: 'exit', outcome: 'unencrypted', count: 222, since, sample: null, suspect: null },
    ];
    rule = (path, honest) => {
      if (path !== '/v1/services') return honest;
      const claim = (one: Json) => ({
        ...one,
        name: 'other',
        source_peer_id: branch,
        verdict: verdictFrom({
          faults: deviations.map((one) => countedFault(one, 'direct', since)),
          exits: null,
        }),
        deviations,
      });
      return { ...honest, services: honest.services.map(claim) };
    };
    t.match(
      (await ask('/v1/services')).body.services.map((one: Json) => one.deviations.length).join(),
      '1,0',
    );
    const { services } = (await send('GET', '/v1/services', { token })).body;
    const faults = deviations.map((one) => countedFault(one, 'direct', since));
    const [own, other] = services.map(({ id }: Json) => id);
    const hub = { name: 'lyon', service: 'other', service_id: other, is_whole: true };
    report = {
      ...EMPTY_REPORT,
      conditions: [{ ...CONDITION, text: 'no \u001b[2J\nescape' }],
      services: [own, other].map((id) => ({ id, faults, exits: null, waits_for: null })),
      passed: [{ service_id: other, exit_id: lyon, fault: { ...faults[1], hub } }],
    };
    hq.holdReport(branch, JSON.stringify(report));
    const status = await arctic('status --details');
    t.match(status, /on branch[^\n]*: service own.*111 packets/s);
    t.match(status, 'no \ufffd[2J\ufffdescape');
    t.notMatch(status, /222 packets|on branch[^\n]*: service other/);
    hq.holdReport(branch, JSON.stringify({ ...report, lost: [null] }));
    t.match(await arctic('status'), 'no report from branch: its report cannot be read');

    const period = { entry: 'first', traffic: 'direct', protocols: 'all', cause: 'no_route', detail: null };
    const periods = services.map(({ id }: Json) => ({
      ...{ ...period, service_id: id, service: 'other' },
      ...{ on_failure: 'direct', from: since, until: null },
    }));
    rule = (_, honest) => ({ ...honest, periods });
    const { body } = await ask('/v1/problems?at=now');
    t.same(
      [body.host, body.periods.map(({ service, entry }: Json) => [service, entry])],
      ['branch', [['own', 'branch']]],
    );
  });

  await t.test('a seeded change of any field spoils no command', async (t) => {
    const random = seededRandom(1);
    const pick = <T>(items: readonly T[]): T => items[Math.floor(random.fraction() * items.length)] as T;
    const changed = (value: unknown): unknown => {
      if (typeof value === 'string') return pick(['', '\u001b[2J', '__proto__', null, undefined]);
      return typeof value === 'number' ? pick([-1, 1e300, 0.5, '1']) : pick([null, [], {}, undefined]);
    };
    const spoil = (honest: Json, share: number): string =>
      JSON.stringify(honest, (key, value) =>
        key !== '' && random.fraction() < share ? changed(value) : value,
      );
    rule = (path, honest) => (path === '/v1/cluster/identity' ? honest : JSON.parse(spoil(honest, 0.01)));
    const commands = [
      'status',
      'status --all',
      'status --all --at now',
      'drift --all',
      'usage --all',
      'services list',
      'history own',
    ];
    const spoiled: string[] = [];
    for (let round = 0; round < 12; round += 1)
      for (const command of commands) {
        hq.holdReport(branch, spoil(report, 0.02));
        const text = await arctic(command);
        if (/^Error/m.test(text) || text.includes('\u001b')) spoiled.push(`${command}: ${text}`);
      }
    t.same(spoiled, []);
  });
});

t.test('a member of 1.11 is not expected to report', async (t) => {
  const hq = await withBranch(t, 'http://127.0.0.1:1');
  hq.log.append([{ type: 'peer.updated', entity: hq.branch, data: { version: 'v1.11.0' } }], {
    actor: { kind: 'system', id: null, address: null },
    correlationId: 'test',
  });
  const { body } = await hq.send('GET', '/v1/status', { token: hq.token });
  t.match(JSON.stringify(body), 'it runs v1.11.0, which sends no report');
});
