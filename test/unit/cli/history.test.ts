import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { LOCAL, peers, SERVICE, scene, ULID, writeConfig } from './scene.ts';

t.setTimeout(180_000);

t.test('events are a line each; a reader that hangs up ends the command quietly', async (t) => {
  const winning_event = { position: 12, text: 'service web deleted with its routes' };
  const lostTo = (field: string) => ({
    field,
    stands: false,
    winner: `evt_${ULID}`,
    reason: 'concurrent delete wins',
    winning_event,
  });
  const events = Array.from({ length: 500 }, (_, at) => ({
    id: `evt_${ULID}`,
    position: at + 1,
    origin: LOCAL,
    stream: 'config',
    seq: at + 1,
    hlc: '0199d2f3a000.0000',
    type: 'service.created',
    version: 1,
    entity: SERVICE,
    actor: { kind: 'client', id: `cli_${ULID}`, address: '10.0.0.9' },
    correlation_id: 'c',
    data: { name: 'web' },
    prev_hash: '0'.repeat(64),
    hash: '1'.repeat(64),
    signature: null,
    // The agents of before say nothing but the clock reading.
    ...(at === 498 ? { time: '2025-01-02T03:04:05.678Z' } : {}),
    text: 'service web created',
    lost: at === 497 ? ['name', 'transport_type'].map(lostTo) : [],
    overridden: at === 498 ? [{ ...lostTo('name'), reason: 'written later' }] : [],
    overrides: at === 499 ? [{ field: 'name', event: { ...winning_event, position: 499 } }] : [],
  }));
  const [home, api] = await scene(t, {
    'GET /v1/peers': { body: { peers, next_cursor: null } },
    'GET /v1/events': ({ query }) => ({
      body: {
        events: query.get('order') === 'desc' ? events.toReversed() : events,
        next_cursor:
          Number(query.get('cursor') ?? 0) < 200 ? String(Number(query.get('cursor') ?? 0) + 1) : null,
      },
    }),
  });
  writeConfig(home, [api.url]);
  const tail = await home.run(['events', 'tail', '-n', '3']);
  t.equal(tail.stdout.trimEnd().split('\n').length, 3);
  t.match(
    tail.stdout,
    /^ +498 {2}2025-\d\d-\d\d \d\d:\d\d:\d\d UTC {2}london\/client {2}service web created \(name, transport_type lost to event 12, service web deleted with its routes: concurrent delete wins\)\n/,
  );
  t.match(tail.stdout, /^ +499 {2}2025-01-02 03:04:05 /m, 'an event is shown by when it happened');
  t.match(
    tail.stdout,
    /web created \(name changed again by event 12, service web deleted with its routes\)\n/,
  );
  t.match(tail.stdout, /web created \(overrides name of event 499, service web deleted with its routes\)\n/);
  t.match(
    (await home.run(['events', 'tail', '--after', '5', '-n', '3'])).stderr,
    /either --after or --lines/,
  );
  const json = await home.run(['events', 'list', '--json', '-n', '2']);
  t.same(JSON.parse(json.stdout), events.slice(0, 2));
  const hungUp = await home.spawn(['events', 'list'], { hangUp: true });
  t.equal(hungUp.stderr, '');
  t.equal(hungUp.code, 0);
});

t.test('a followed tail asks for what comes after the last line it has shown, each time', async (t) => {
  const row = (position: number) => ({ id: `evt_${ULID}`, position, hlc: '0199d2f3a000.0000', type: 'x' });
  const streams: string[] = [];
  const [home, api] = await scene(t, {
    'GET /v1/events': ({ headers, query }) => {
      if (headers.accept !== 'text/event-stream')
        return { body: { events: [row(4), row(5)], next_cursor: null } };
      streams.push(query.get('after') ?? '');
      // The first ends as that of an agent that stops; at the second the credential has been revoked.
      if (streams.length > 1) return { status: 403, body: { error: 'no more.', code: 'FORBIDDEN' } };
      const text = [6, 7].map((n) => `id: ${n}\nevent: x\ndata: ${JSON.stringify(row(n))}\n\n`).join('');
      return { text, type: 'text/event-stream' };
    },
  });
  writeConfig(home, [api.url]);
  const tail = await home.run(['events', 'tail', '-f', '--after', '3', '--json']);
  t.same(streams, ['5', '7']);
  t.same(
    tail.stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line).position),
    [4, 5, 6, 7],
  );
  t.match(tail, { code: 5, stderr: /the agent ended the stream; reconnecting/ });
});

t.test('a followed tail outlives its recovery token where a file has the next one', async (t) => {
  const asked: unknown[] = [];
  const [home, api] = await scene(t, {
    'GET /v1/events': ({ headers }) => {
      const token = headers['x-arctic-recovery'];
      asked.push(token);
      if (token !== `start-${valid}`)
        return { status: 401, body: { error: 'the token is another.', code: 'UNAUTHORIZED' } };
      // The agent starts again after each answer; the last time its token is not in the file.
      valid += 1;
      if (valid < 4) writeFileSync(file, `start-${valid}`);
      return headers.accept === 'text/event-stream'
        ? { text: ': ends\n\n', type: 'text/event-stream' }
        : { body: { events: [], next_cursor: null } };
    },
  });
  let valid = 1;
  const file = join(home.directory, 'recovery.token');
  writeFileSync(file, 'start-1', { mode: 0o600 });
  const tail = await home.run([
    ...['events', 'tail', '-f', '--after', '0', '--json'],
    ...['--url', api.url, '--recovery-token-file', file],
  ]);
  t.same(asked, ['start-1', 'start-1', 'start-2', 'start-2', 'start-3', 'start-3']);
  t.match(tail, { code: 5, stderr: /the token is another/ });
});

t.test('a followed tail goes on with a log that was restored and is shorter now', async (t) => {
  const row = (position: number) => ({ id: `evt_${ULID}`, position, hlc: '0199d2f3a000.0000', type: 'x' });
  const streams: string[] = [];
  const [home, api] = await scene(t, {
    'GET /v1/events': ({ headers, query }) => {
      if (headers.accept !== 'text/event-stream') return { body: { events: [row(4711)], next_cursor: null } };
      streams.push(query.get('after') ?? '');
      if (streams.length > 1) return { status: 403, body: { error: 'no more.', code: 'FORBIDDEN' } };
      const text = [301, 302].map((n) => `id: ${n}\nevent: x\ndata: ${JSON.stringify(row(n))}\n\n`).join('');
      return { text, type: 'text/event-stream' };
    },
  });
  writeConfig(home, [api.url]);
  const tail = await home.run(['events', 'tail', '-f', '-n', '1', '--json']);
  t.same(streams, ['4711', '302']);
  t.equal(
    tail.stderr.match(/the log ended before position 4711, probably because it was restored/g)?.length,
    1,
  );
});

t.test('a followed tail finds its last line in a log that was restored and is longer again', async (t) => {
  const row = (position: number) => ({ id: `evt_${ULID}`, position, hlc: '0199d2f3a000.0000', type: 'x' });
  const streams: string[] = [];
  const [home, api] = await scene(t, {
    [`GET /v1/events/evt_${ULID}`]: { body: row(50) },
    'GET /v1/events': ({ headers, query }) => {
      if (headers.accept !== 'text/event-stream') return { body: { events: [row(58)], next_cursor: null } };
      streams.push(query.get('after') ?? '');
      if (streams.length > 1) return { status: 403, body: { error: 'no more.', code: 'FORBIDDEN' } };
      return { text: '', type: 'text/event-stream' };
    },
  });
  writeConfig(home, [api.url]);
  const tail = await home.run(['events', 'tail', '-f', '-n', '1', '--json']);
  t.same(streams, ['58', '50']);
  t.match(tail.stderr, /the log was restored .* The last printed event is now at position 50/);
});

t.test('drift --at exits 0 when all matched then', async (t) => {
  const at = '2026-11-23T05:52:15.000Z';
  const matched = {
    state: 'matched',
    text: 'applied at noon',
    until: null,
    by: null,
    differences: [],
  };
  const [home, api] = await scene(t, {
    'GET /v1/drift': {
      body: {
        host: 'london',
        traffic: [],
        at,
        position: 9,
        drift: false,
        reconcilers: [{ reconciler: 'firewall', ...matched }],
      },
    },
  });
  writeConfig(home, [api.url]);
  t.match(await home.run(['drift', '--at', at]), {
    code: 0,
    stdout: 'At 2026-11-23 05:52:15 UTC (position 9):\nfirewall: matched\n  applied at noon\n',
  });
});

t.test('drift exits 7 when the kernel differs, and says since when', async (t) => {
  const by = { pid: 42, program: 'nft' };
  const [older, newer] = ['05:52:15', '05:52:34'].map((time, at) => ({
    time: `2026-11-23T${time}.000Z`,
    event_id: `evt_${at}`,
    by: at === 0 ? null : by,
  }));
  const differences = [older, newer].map((since, at) => ({
    item: `table ${at}`,
    desired: 'present',
    observed: null,
    since,
    repair: { waits_until: '2026-11-23T05:53:14.500Z', undone: at * 6, by },
  }));
  const [, fought] = differences;
  differences.push({ ...fought, repair: { ...fought?.repair, by: null } } as never);
  const since = { ...newer, exact: true, reason: null };
  const [home, api] = await scene(t, {
    'GET /v1/drift': {
      body: {
        host: 'london',
        traffic: [],
        drift: true,
        reconcilers: [{ reconciler: 'firewall', since, differences }],
      },
    },
  });
  writeConfig(home, [api.url]);
  const result = await home.run(['drift']);
  t.equal(result.code, 7);
  t.equal(
    result.stdout,
    `Host london
firewall: 3 differences
  since: 2026-11-23 05:52:34 UTC, by nft (pid 42) (evt_1)
  table 0
    desired:  present
    observed: nothing
    since:    2026-11-23 05:52:15 UTC, by an unknown program (evt_0)
    repair waits until 05:53:14 UTC: another program keeps undoing the repairs
  table 1
    desired:  present
    observed: nothing
    repair waits until 05:53:14 UTC: undone 6 times, last by nft (pid 42)
  table 1
    desired:  present
    observed: nothing
    repair waits until 05:53:14 UTC: undone 6 times, last by an unknown program
traffic: no difference
`,
  );
});
