/** The diagnosis of a head office and its branches. */
import t from 'tap';
import { bySite } from '../../../cli/doctor/by-site.ts';
import { renderReport, report } from '../../../cli/doctor/report.ts';
import { createStyle } from '../../../cli/output/style.ts';
import { ILL, PEER, WELL } from '../../../fixtures/conditions.ts';
import { rosterOf } from '../../../projections/verdict/roster.ts';
import { keptSourceFaults } from '../../../src/api/kept-sources.ts';
import { routeGapsAt } from '../../../src/api/route-gaps.ts';
import { evaluate } from '../../../src/health/evaluate.ts';
import { HQ, SECOND, SHOP, viewsOfSites } from '../commands/sites.ts';
import { id } from '../projections/history.ts';

const [MAIN, TILLS, VOICE, DEPOT] = ['10.2.0.0/24', '10.1.0.0/24', '10.1.20.0/24', '10.3.0.0/24'];
const lan = (cidr, device = 'lan', leads_to = []) => ({ interface: device, address: '', cidr, leads_to });

/** Services 1 and 3 lead to the head office, and 2 and 4 are their reverses. A route is service, source and destination. */
const offices = (clients, ...routes) =>
  viewsOfSites((sites) => {
    for (const [peer, client_networks] of Object.entries({ [SHOP]: [TILLS], ...clients }))
      sites.add(HQ, 'peer.client_networks_set', peer, { client_networks });
    for (const [n, entry, exit] of [
      [1, SHOP, HQ],
      [2, HQ, SHOP],
      [3, SECOND, HQ],
      [4, HQ, SECOND],
    ])
      sites.add(HQ, 'service.keep_source_set', sites.service(HQ, n, entry, exit), { keep_source: true });
    const all = [[1, null, MAIN], [2, null, TILLS], [3, null, MAIN], [4, MAIN, DEPOT], ...routes];
    for (const [at, [n, source, dest]] of all.entries()) sites.route(HQ, at + 1, id('svc', n), source, dest);
  });
function commandsAt(views, deviations = []) {
  const routeGaps = routeGapsAt(views, { id: HQ, networks: [lan(MAIN)], deviations });
  return evaluate({ now: 0, routeGaps, deviations }).findings.flatMap(({ steps }) =>
    steps.flatMap(({ command }) => command ?? []),
  );
}

t.test('a client network that the reverse lacks', async (t) => {
  const grown = { [SHOP]: [TILLS, VOICE] };
  t.strictSame(commandsAt(offices(grown)), [`arctic services reverse ${id('svc', 1)}`]);
  t.strictSame(commandsAt(offices(grown, [2, null, '10.1.20.9/32'])), [], 'a narrow route is deliberate');
  t.strictSame(commandsAt(offices({ [HQ]: [MAIN, '10.2.1.0/24'] })), [], "and so is a branch's own route");
});

t.test('a route that the hub lacks', async (t) => {
  const add = new RegExp(`--service ${id('svc', 4)} .* --source-cidr ${TILLS} --dest-cidr ${DEPOT}$`);
  t.match(commandsAt(offices({}, [1, null, DEPOT])), { length: 1, 0: add });
  t.strictSame(commandsAt(offices({}, [1, null, DEPOT], [4, TILLS, DEPOT])), []);
  const wide = offices({}, [1, null, '10.3.0.0/16']);
  t.strictSame(commandsAt(wide), [], 'a wide route asks for no branch');
  const sample = { protocol: 'udp', source: '10.1.0.2', destination: '10.3.0.2', port: 53 };
  const dropped = { ...ILL['traffic-dropped'].deviations[0], service_id: id('svc', 1), sample };
  t.match(commandsAt(wide, [dropped]), { length: 2, 0: add, 1: add }, 'no other program is blamed');
});

t.test("a client network in the exit's own LAN", async (t) => {
  const views = offices({});
  const faultWith = (...networks) =>
    keptSourceFaults({ views, identity: { peerId: HQ }, networks: () => networks })(
      views.services.get(id('svc', 1)),
    );
  t.match(faultWith(lan(TILLS)), { kind: 'own_lan', cidr: TILLS });
  t.match(faultWith(lan(TILLS, 'eth0', [SHOP])), { kind: 'own_lan' }, 'also beside a router');
  t.equal(faultWith(lan(MAIN), lan(TILLS, 'wan', [SHOP])), null, "a modem's network has no servers");
});

t.test('a dead head office is one problem at a branch', async (t) => {
  const examine = (code, exit = PEER.id) => {
    const services = ['web', 'calls', 'mail'].map((name, at) => ({
      ...ILL[code].services[0],
      id: id('svc', at + 1),
      name,
      source_peer_id: WELL.ownRole.peerId,
      target_peer_id: exit,
    }));
    const ownRole = { ...WELL.ownRole, isLimited: true, otherFull: [PEER.name] };
    const found = report(
      { ...WELL, ...ILL['peer-unreachable'], ownRole, services },
      [],
      [],
      rosterOf(services, [PEER]),
    );
    return { ...found, text: renderReport(found, createStyle(false), 200) };
  };
  const { text, findings } = examine('service-cut-off');
  t.match(text, /service web rejects.*calls and mail.*\n1 critical/s);
  t.notMatch(text, '--on-failure');
  t.equal(findings.filter(({ severity }) => severity === 'critical').length, 4, 'JSON has them all');
  t.match(examine('service-direct').text, /\(on tokyo\):\n.*--on-failure reject/);
  t.match(examine('service-cut-off', 'another').text, '4 critical');
});

t.test('an unused link is told by its site, unless that is a branch', async (t) => {
  const { findings } = evaluate({ now: 0, ...ILL['service-unused'] });
  const links = [{ service_id: findings[0].about.id, to_id: 'P' }];
  const sites = [
    { id: 'H', name: 'hq', state: 'connected', gateways: [], links },
    { id: 'P', name: 'paris', state: 'connected', gateways: [], links: [] },
  ];
  const told = bySite({ sites, findings, areas: [{ area: 'services', findings }], gaps: [] });
  for (const { text } of [told.findings[0], told.areas[0].findings[0]])
    t.match(text, 'to site paris through');
  const ofBranches = sites.map((site) => ({ ...site, role: site.id === 'H' ? 'hub' : 'branch' }));
  t.strictSame(bySite({ sites: ofBranches, findings, areas: [], gaps: [] }).findings, []);
});
