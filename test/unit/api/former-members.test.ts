import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { createMemoryLog } from '../../simulation/memory-log.ts';
import { newIdentity, random } from '../local-peer.ts';
import { createHarness } from './harness.ts';

const SYSTEM = { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' } as const;

async function scene(
  t: Parameters<typeof createHarness>[0],
  options: Parameters<typeof createHarness>[1] = {},
) {
  const harness = createHarness(t, options);
  const { log, send, clock } = harness;
  const token = await harness.admin();
  const identity = newIdentity();
  const rome = harness.admit('rome', { identity });
  const own = createMemoryLog({ origin: rome }, { signer: identity, clock, random });
  const { body: job } = await send('POST', '/v1/credentials', { token, body: { scopes: ['admin'] } });
  return {
    ...harness,
    token,
    rome,
    job,
    /** Rome signs the events, and they arrive here. */
    fromRome(...events: AnyNewEvent[]) {
      const signed = own.append(events, SYSTEM);
      atOnce(log.receiving(rome, identity.publicKey, signed));
      return signed.at(-1) as (typeof signed)[number];
    },
    signIn: () =>
      send('POST', '/v1/oauth/token', {
        form: {
          grant_type: 'client_credentials',
          client_id: job.client_id,
          client_secret: job.client_secret,
        },
      }),
    async conditions(code: string) {
      const { body } = await send('GET', '/v1/cluster/status', { token });
      return body.conditions.filter((one: { code: string }) => one.code === code);
    },
  };
}

const forkOf = (
  peer_id: PeerId,
  { id, hash, seq }: { id: string; hash: string; seq: number },
): AnyNewEvent => {
  const branch = { id, hash, body: null, signature: null };
  return { type: 'peer.forked', entity: peer_id, data: { peer_id, seq, first: branch, second: branch } };
};

t.test('the removal of a forked peer repeats the revocation that its fork had voided', async (t) => {
  const { log, send, token, rome, job, fromRome, signIn } = await scene(t);
  const revocation = fromRome({ type: 'credential.revoked', entity: job.client_id, data: {} });
  log.append([forkOf(rome, revocation)], SYSTEM);
  t.equal((await signIn()).status, 200);
  t.match(await send('DELETE', `/v1/peers/${rome}`, { token }), {
    body: { revoked_credentials: [job.client_id] },
  });
  t.equal((await signIn()).status, 401);
});

t.test('a pin voids a later fork and later events', async (t) => {
  const { log, send, clock, admit, token, rome, job, fromRome, signIn, conditions } = await scene(t);
  admit('oslo');
  const { hash, seq, id } = fromRome({ type: 'credential.revoked', entity: job.client_id, data: {} });
  await send('DELETE', `/v1/peers/${rome}`, { token });
  const departures = log.read({ types: ['peer.removed'] }).map((event) => event.id);
  const data = { last_seq: seq, hash, as_of_ms: clock.now(), departures, left: false };
  log.append([{ type: 'peer.history_pinned', entity: rome, data }], SYSTEM);
  t.same(await conditions('removal-disputed'), []);

  log.append([forkOf(rome, { id, hash, seq })], SYSTEM);
  t.equal((await signIn()).status, 401);

  fromRome({ type: 'peer.updated', entity: log.origin, data: { name: 'taken' } });
  t.match(await send('GET', `/v1/peers/${log.origin}`, { token }), { body: { name: 'first' } });
  t.match(await conditions('former-member-changes-ignored'), [{ text: /1 event from rome/ }]);
  const { body } = await send('GET', `/v1/events?origin=${rome}&type=peer.updated`, { token });
  t.match(body.events, [{ lost: [{ reason: /no longer a member/ }] }]);
});

t.test('an unfinished rewind locks a credential out, and its tokens too', async (t) => {
  const locked = new Set<string>();
  const { send, job, signIn } = await scene(t, { locksOut: (id) => locked.has(id) });
  const token = (await signIn()).body.access_token;
  locked.add(job.client_id);
  t.match(await signIn(), { status: 401, text: /arctic cluster rewind/ });
  t.equal((await send('GET', '/v1/peers', { token })).status, 401);
});

t.test(
  'the history of a host shows its rewinds, and that of a thing the changes that one dropped',
  async (t) => {
    const { send, token, log, rome, job, fromRome } = await scene(t);
    const [at, hash] = ['2026-01-01T00:00:00.000Z', 'a'.repeat(64)];
    const change = {
      text: 'credential job named ci',
      time: at,
      actor: 'rome-admin',
      repeated: false,
      seq: 1,
      hash,
    };
    fromRome(
      {
        type: 'history.rewound',
        entity: 'history',
        data: { dropped_by: 'host', changes: 1, at, abandons: [{ seq: 1, hash }] },
      },
      {
        type: 'history.change_dropped',
        entity: 'history',
        data: { ...change, type: 'credential.named', entity: job.client_id },
      },
    );
    const rewindsOf = async (thing: string) =>
      (await send('GET', `/v1/history?of=${thing}`, { token })).body.events
        .map(({ type }: { type: string }) => type)
        .filter((type: string) => type.startsWith('history.'));
    t.same(await rewindsOf(rome), ['history.rewound']);
    t.same(await rewindsOf(job.client_id), ['history.rewound', 'history.change_dropped']);
    t.same(await rewindsOf(log.origin), []);
  },
);
