import t from 'tap';
import { readState } from '../../../cli/compose/cluster-state.ts';
import { wantedPast } from '../../../cli/compose/past.ts';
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
