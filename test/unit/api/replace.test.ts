import t, { type Test } from 'tap';
import { HandshakeError, peerReason } from '../../../src/vocabulary/reasons/peer.ts';
import { createHarness } from './harness.ts';

/** `old` is a source, a target and a fallback. `next` has its address. */
async function cluster(t: Test, nodes = 5) {
  const harness = createHarness(t, { peerState: () => 'unreachable' });
  const token = await harness.admin({ nodes });
  const send = (method: string, path: string, body?: object) => harness.send(method, path, { token, body });
  const self = harness.identity.peerId;
  const [old, third, next] = [harness.admit('london'), harness.admit('rome'), harness.admit('debian')];
  const data = { version: '1.6.0' };
  harness.log.append(
    [self, old, third, next].map((entity) => ({ type: 'peer.updated' as const, entity, data })),
    { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' },
  );
  await send('PUT', `/v1/peers/${next}`, { address: 'london.example:8080' });
  for (const [name, source_peer_id, target_peer_id, ...fallback_peer_ids] of [
    ['to', self, old, third],
    ['from', old, third],
    ['spare', self, third, old],
    ['both', self, old, next],
    ['other', self, third],
  ])
    t.equal(
      (await send('POST', '/v1/services', { name, source_peer_id, target_peer_id, fallback_peer_ids }))
        .status,
      201,
    );
  const ends = async () =>
    (await send('GET', '/v1/services')).body.services.map((one: Record<string, string>) =>
      [one['source_peer_id'], one['target_peer_id'], one['fallback_peer_ids'] ?? []].flat(),
    );
  const replace = (id = old, successor_id = next) =>
    send('POST', `/v1/peers/${id}/replace`, { successor_id });
  const moved = [
    [self, next, third],
    [next, third],
    [self, third, next],
    [self, next],
    [self, third],
  ];
  return { harness, send, self, old, third, next, ends, replace, moved };
}

t.test('services, removal and name change in one transaction of released types', async (t) => {
  const { harness, send, old, ends, replace, moved } = await cluster(t);
  const before = harness.log.head;
  t.match((await replace()).body, {
    deleted: old,
    successor: { name: 'london' },
    services: ['to', 'from', 'spare', 'both'].map((name) => ({ name })),
  });
  t.strictSame(await ends(), moved);
  t.equal((await send('GET', `/v1/peers/${old}`)).body.state, 'removed');
  const told = async (name: string) =>
    (await send('GET', `/v1/history?of=${name}`)).body.events
      .map(({ text }: { text: string }) => text)
      .join('\n');
  t.match(await told('from'), 'source peer from the old london to the new london');
  t.match(await told('to'), 'target peer from the old london to the new london');
  const events = harness.log.read({ after: before });
  t.equal(events.filter(({ signature }) => signature).length, 1);
  t.strictSame(
    [...new Set(events.map(({ type }) => type))],
    ['service.updated', 'service.fallbacks_set', 'peer.removed', 'peer.updated'],
  );
  const { head } = harness.log;
  t.match(await replace(), { status: 200, body: { services: { length: 0 } } });
  t.equal(harness.log.head, head, 'a repetition changes nothing');
});

t.test('a peer that was removed before still hands over, and the condition names the command', async (t) => {
  const { send, old, ends, replace, moved } = await cluster(t);
  await send('DELETE', `/v1/peers/${old}`);
  t.match((await send('GET', '/v1/cluster/status')).text, `'arctic peers replace ${old}'`);
  await replace();
  t.strictSame(await ends(), moved);
});

t.test('a refusal changes nothing', async (t) => {
  const { harness, send, self, old, third, next, replace } = await cluster(t);
  const { body } = await send('POST', '/v1/credentials', { scopes: ['peers.write'] });
  const token = await harness.token(body.client_id, body.client_secret);
  const configured = () => harness.log.read({}).filter(({ type }) => /^(peer|service)\./.test(type)).length;
  const before = configured();
  t.match(
    (await replace(old, third)).body.error,
    'service from would have rome as both its entry and its exit',
  );
  t.match((await replace(old, old)).body.error, 'the old peer and the new peer must be different');
  t.match((await replace(self)).body.error, 'an agent cannot replace itself');
  t.match(await harness.send('POST', `/v1/peers/${old}/replace`, { token, body: { successor_id: next } }), {
    status: 403,
    text: /services\.write/,
  });
  t.equal(configured(), before);
});

t.test("a silent member's address is tried, and stays its own while nothing answers", async (t) => {
  const { harness, send, third } = await cluster(t);
  const add = () => send('POST', '/v1/peers', { address: 'rome.example:8080', name: 'rome' });
  t.equal((await add()).status, 201);
  await send('DELETE', `/v1/peers/${third}`);
  harness.failHandshakes(new HandshakeError('HANDSHAKE_FAILED', peerReason('refused')));
  t.match(await add(), { status: 409, body: { error: 'peer already exists in cluster' } });

  const full = await cluster(t, 4);
  t.match((await full.send('POST', '/v1/peers', { address: 'rome.example:8080' })).body, {
    code: 'NODE_LIMIT_EXCEEDED',
    details: [{ message: `arctic peers delete ${full.third}` }],
  });
});
