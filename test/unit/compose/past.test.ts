import t from 'tap';
import type { Client } from '../../../cli/client/client.ts';
import { readState } from '../../../cli/compose/cluster-state.ts';
import { changesNewestFirst, wantedPast } from '../../../cli/compose/past.ts';
import { Refusal } from '../../../cli/failure.ts';
import { createHarness } from '../api/harness.ts';

t.test('a rollback needs only the peers that it would write to be members', async (t) => {
  const { admin, admit, send } = createHarness(t);
  const token = await admin();
  const [target, spare] = [admit('target'), admit('spare')];
  const created = await send('POST', '/v1/services', { token, body: { target_peer_id: target } });
  const service = { ...created.body, fallback_peer_ids: [spare] };
  await send('DELETE', `/v1/peers/${target}`, { token });
  const { peers } = (await send('GET', '/v1/peers', { token })).body;
  const back = (then: object, now = [service]) =>
    wantedPast({ peers, services: [{ ...service, ...then }], routes: [] }, readState(peers, now), undefined);

  t.match(back({ transport_type: 'kcp' }).services, [{ transport_type: 'kcp' }], 'the removed target stays');
  t.throws(() => back({}, []), /no longer a member/, 'a deleted service needs it');
  t.throws(
    () => back({ target_peer_id: spare, fallback_peer_ids: [target] }),
    /no longer a member/,
    'and so does a fallback exit',
  );
});

t.test('an agent of 1.7 is asked for every type of change that it knows', async (t) => {
  let accepted: readonly string[] = [];
  const client = {
    pages(_path: string, _list: string, { type }: { type: string }) {
      if (type.includes('service.lock_set'))
        throw Object.assign(Object.create(Refusal.prototype), { status: 400 });
      accepted = type.split(',');
      return [];
    },
  };
  await changesNewestFirst(client as unknown as Client).next();
  for (const type of [
    'service.fallbacks_set',
    'route.include_local_set',
    'route.choice_set',
    'peer.uplinks_set',
  ])
    t.ok(accepted.includes(type), type);
});
