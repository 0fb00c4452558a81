/** The setting for direct paths, and the views of the ways between branches. The other members are played. */
import t, { type Test } from 'tap';
import { waySections } from '../../../cli/text/ways.ts';
import { EMPTY_REPORT } from '../../../src/api/state/own-report.ts';
import { linesOf } from '../../../src/console/sites/lines.ts';
import { undoCommand } from '../../../src/console/undo.ts';
import type { SiteWay, WayReason } from '../../../src/vocabulary/direct-paths.ts';
import { cluster } from '../compose/played-cluster.ts';

t.setTimeout(180_000);

const NAMES = ['hq', 'paris', 'rome', 'twin'];
const sitesWith = (hub: string) =>
  NAMES.map((name, at) => ({ name, networks: [`10.${at}.0.0/24`], ...(name === hub && { hub: true }) }));
const BY_AGENT = { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' } as const;

t.test('new sites get direct paths, and a file without the key keeps the value', async (t) => {
  const { agent, apply, good, exported } = await cluster(t);
  const value = () => agent.views.sites().layout?.direct_paths;
  const sites = sitesWith('hq');
  await apply({ sites });
  t.equal(value(), 'auto');
  t.match(await apply({ sites, direct_paths: 'off' }), /direct_paths.*auto.*off/);
  t.equal(value(), undefined);
  t.equal((await exported()).direct_paths, 'off');
  await good('compose rollback --yes');
  t.equal(value(), 'auto', 'rolled back');
  t.match(await good('sites connect --direct-paths off --dry-run'), /branches will use no direct path/);
  t.match(
    await good('services update paris-hq --bandwidth-limit 5 --dry-run'),
    /One branch will use no direct path/,
  );
  t.equal(value(), 'auto', 'a dry run changes nothing');
  t.match(await good('sites connect --direct-paths off --yes'), /Direct paths are off/);
  await apply({ sites: sitesWith('paris').slice(1) });
  t.equal(value(), undefined, 'also when the hub is deleted');
  await good('sites connect --direct-paths auto --yes');
  await good('sites disconnect --yes');
  await good('sites connect --hub paris --adopt --yes');
  t.equal(value(), undefined, 'an adopted cluster stays on the hub');
  const change = { resource: 'layout', before: {}, after: {}, fields: [{ field: 'direct_paths' }] };
  t.match(undoCommand(change), /sites connect --direct-paths off/);
});

t.test('direct paths stay off while a member runs 1.11', async (t) => {
  const { agent, good, run } = await cluster(t, '1.11.0');
  await good('sites create hq --networks 10.0.0.0/24');
  await run('sites connect --yes');
  t.equal(agent.views.sites().layout?.direct_paths, undefined);
  t.match(await run('sites connect --direct-paths auto --yes'), { stderr: /needs v2.0.0 on every member/ });
});

/** The agent is the gateway of the site `hq`, which is a branch unless it is the hub. */
async function offices(t: Test, hub: string) {
  const own: SiteWay[] = [];
  const played = await cluster(t, '2.0.0', { siteWays: () => own });
  await played.apply({ sites: sitesWith(hub) });
  const siteOf = (name: string) => played.agent.views.sites().all.find((one) => one.name === name);
  const wayTo = (name: string, reason: WayReason, rtt_ms: number | null = null): SiteWay => ({
    ...{ site_id: siteOf(name).id, peer_id: siteOf(name).gateways[0], reason, rtt_ms },
    ...{ since: '2026-01-01T00:00:00.000Z', loss: 0, hub_rtt_ms: 90 },
  });
  const json = async (line: string) => JSON.parse(await played.good(`${line} --json`));
  return { ...played, own, wayTo, json, gatewayOf: (name: string) => siteOf(name).gateways[0] };
}

t.test('a branch says which way its traffic takes, and why', async (t) => {
  const { agent, own, wayTo, gatewayOf, good, json } = await offices(t, 'twin');
  for (const name of NAMES.slice(1)) agent.holdReport(gatewayOf(name), JSON.stringify(EMPTY_REPORT));
  t.match((await json('which 10.1.0.9')).now.flow.way, { way: 'hub', reason: 'quiet' });
  t.notOk((await json('which 10.3.0.9')).now.flow.way, 'the hub is no branch');
  own.push(wayTo('paris', 'better', 2), wayTo('rome', 'not_found'));
  const status = await good('status');
  t.match(
    status,
    /Direct paths \(1 in use\):\n +hq to paris takes a direct path \(2.*\n +hq to rome takes the hub/,
  );
  t.match(status, /\nparis +connected +direct +2/);
  t.match(status, /Problems: none/);
  const which = await good('which 10.1.0.9');
  t.match(which, /, direct\nNow: encrypted on a direct path, round trip 2 ms\n$/);
  t.match(
    await good('which 10.1.0.9 --details'),
    /sites connected through twin.*\n.*takes a direct path\nNow: encrypted on a direct path.*\n$/,
  );
  t.match(
    await good('which 10.2.0.9'),
    /through twin\n.*\nTraffic to site rome takes the hub: the gateways found no/,
  );
  t.match(await good('sites get rome'), /hq to rome takes the hub/);
  t.match((await agent.send('GET', '/metrics')).text, /\narctic_direct_paths 1\n/);

  const { site_id: entity, peer_id } = wayTo('paris', 'better');
  agent.log.append([{ type: 'site.way_changed', entity, data: { peer_id, reason: 'better' } }], BY_AGENT);
  const at = agent.log.head;
  t.match(await good('history paris'), /traffic to site paris takes a direct path/);
  t.match((await json(`which 10.1.0.9 --at ${at}`)).past.flow.way, { way: 'direct' });
  t.match((await json(`which 10.1.0.9 --at ${at - 1}`)).past.flow.way, { way: 'hub' });
  agent.log.append(
    [{ type: 'agent.stopped', entity: agent.identity.peerId, data: { reason: 'SIGTERM' } }],
    BY_AGENT,
  );
  t.match((await json(`which 10.1.0.9 --at ${at + 1}`)).past.flow.way, { way: 'hub' }, 'a stop ends it');
});

t.test('a report changes with a way or a reason, but not with a round trip or a search', async (t) => {
  const { agent, own, wayTo } = await offices(t, 'twin');
  const { reporter } = agent.api;
  function versionWith(...ways: SiteWay[]) {
    own.splice(0, own.length, ...ways);
    // A report that differs only in its figures is renewed after ten minutes.
    agent.clock.advance(601_000);
    reporter.review({ agent: { bootstrapped: true } }, []);
    return reporter.announced()?.status;
  }
  const idle = versionWith();
  t.equal(versionWith(wayTo('paris', 'searching')), idle);
  const lost = versionWith(wayTo('paris', 'not_found'));
  t.not(lost, idle);
  t.equal(versionWith(wayTo('paris', 'searching')), lost);
  const direct = versionWith(wayTo('paris', 'better', 2));
  t.not(direct, lost);
  t.equal(versionWith(wayTo('paris', 'better', 3)), direct);
});

t.test('the hub shows the ways that the branches report about themselves', async (t) => {
  const { agent, wayTo, gatewayOf, good, json } = await offices(t, 'hq');
  const report = (name: string, ...ways: SiteWay[]) =>
    agent.holdReport(gatewayOf(name), JSON.stringify({ ...EMPTY_REPORT, ways }));
  const mismatched = { ...wayTo('twin', 'better'), peer_id: gatewayOf('rome') };
  report('paris', wayTo('rome', 'better', 2), wayTo('hq', 'better'), mismatched);
  report('rome', wayTo('paris', 'better', 2), wayTo('twin', 'lossy'));
  t.strictSame(
    (await json('status')).ways.map(({ sites, reason }) => `${sites.toSorted()} ${reason}`),
    ['paris,rome better', 'rome,twin lossy'],
  );
  t.match((await json('sites get paris')).ways, { length: 1, 0: { way: 'direct', rtt_ms: 2 } });
  const which = await good('which 10.2.0.9 --from 10.1.0.9');
  t.match(which, /direct path/);
  t.notMatch(which, /through hq/);
});

t.test('status names only a few of many pairs', async (t) => {
  const pair = (way: string, reason: string) => ({ sites: ['a', 'b'], way, reason, text: way, rtt_ms: null });
  const ways = [...Array(500).fill(pair('direct', 'better')), ...Array(9).fill(pair('hub', 'slower'))];
  t.match(waySections([...ways, pair('hub', 'quiet')], false), [
    { title: /500 in use/, count: 509, entries: { length: 4, 1: /direct/, 2: /hub/ } },
  ]);
});

t.test('the map draws a direct path in use, and a link on the hub as no fault', async (t) => {
  const site = (id: string, links: object[] = []) => ({
    ...{ id, role: id === 'hq' ? 'hub' : 'branch', state: 'connected', gateways: [], links },
  });
  const sites = [site('hq'), site('a', [{ from_id: 'a', to_id: 'b', exit_id: 'hq' }]), site('b'), site('c')];
  const lines = linesOf(sites, [['a', 'b']], [{ site_ids: ['c', 'a'], way: 'direct', rtt_ms: 2 }]);
  t.strictSame(
    lines.flatMap(({ key, kind, state, rtt_ms }) => (kind === 'direct' ? `${key} ${state} ${rtt_ms}` : [])),
    ['a,b via hub null', 'a,c up 2'],
  );
});
