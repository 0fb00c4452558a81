import t from 'tap';
import { upgradeBreaks } from '../../../cli/setup/upgrade-breaks.ts';
import { createStoredSites } from '../commands/stored-sites.ts';

t.test('the check before an upgrade names what 2.0 would cut', async (t) => {
  const { peers, views, log, clock, given, service, store, runs } = createStoredSites(t);
  const { hq, paris, rome } = peers;
  store('hq', 'paris');
  const breaks = (facts = {}) =>
    upgradeBreaks({
      log,
      views,
      now: clock.now(),
      hasCertificate: false,
      strayFlow: undefined,
      ...facts,
    }).join('\n');
  t.match(breaks(), /^This host has no service to site rome, and would be connected/);
  store('hq', 'rome');
  runs(hq, 'v1.10.0');
  runs(paris, 'v1.10.0');
  t.match(breaks(), /^This host would refuse its peers before v1\.11\.0: paris runs v1\.10\.0\. /);
  runs(paris, 'v1.11.0');
  t.equal(breaks(), '');

  const entity = 'cli_01JD0000000000000000000001';
  for (const address of ['127.0.0.1', '192.0.2.7'])
    log.append([{ type: 'credential.used', entity, data: { client_id: entity } }], {
      actor: { kind: 'client', id: entity, address },
      correlationId: 'use',
    });
  t.match(breaks(), /^API clients at 192\.0\.2\.7 use plain HTTP/);
  t.equal(breaks({ hasCertificate: true }), '');
  t.equal(breaks({ now: clock.now() + 40 * 86_400_000 }), '');

  const { id } = service('hq-paris');
  const [{ key }] = views.routes.ofService(id);
  given({
    type: 'route.choice_set',
    entity: key,
    data: { service_id: id, protocol: 'tcp', ports: '443', except_cidrs: [] },
  });
  t.match(breaks({ hasCertificate: true }), /^Service hq-paris carries only a part/);
  given({ type: 'service.fallbacks_set', entity: id, data: { fallback_peer_ids: [rome] } });
  t.match(breaks({ hasCertificate: true }), /hq-paris would lose its fallback exit rome/);

  const deny = (number, from) => {
    const data = {
      number,
      action: 'deny',
      from: [from],
      to: ['internet'],
      protocol: null,
      ports: null,
      reason: null,
    };
    given({ type: 'access.rule_added', entity: `rule_${number}`, data });
    return breaks({ hasCertificate: true });
  };
  t.notMatch(deny(1, views.peers.get(rome).site_id), /uplink/);
  t.match(deny(2, 'all'), /apply access rule 2 on its own uplink/);
});
