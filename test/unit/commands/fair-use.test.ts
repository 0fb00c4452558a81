/** The rules of `--class` and `--no-standby`, and what a limited member may do with them. */
import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { effectOf } from '../../../projections/effect/effect.ts';
import type { Views } from '../../../projections/views.ts';
import { dryRunOf } from '../../../src/commands/dry-run.ts';
import { decideReverseService } from '../../../src/commands/reverse.ts';
import { decideAddRoutes } from '../../../src/commands/routes.ts';
import {
  decideCreateService,
  decideUpdateService,
  type ServiceChange,
} from '../../../src/commands/services.ts';
import { requiringSiteRights } from '../../../src/commands/site-rights.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../../src/vocabulary/brand.ts';
import { foldOf, id } from '../projections/history.ts';
import { ALLOWED, AT_HQ, answerTo, HQ, SECOND, SHOP, Sites, viewsOfSites } from './sites.ts';

const WEB = id('svc', 1) as ServiceId;
const classed = (traffic_class: 'high' | 'low') => (sites: Sites) =>
  sites.add(HQ, 'service.class_set', WEB, { traffic_class });
const [HIGH, LOW] = [classed('high'), classed('low')];
const NO_STANDBY = (sites: Sites) => sites.add(HQ, 'service.standby_use_set', WEB, { use_standby: false });
const withWeb = (...more: readonly ((sites: Sites) => unknown)[]) =>
  viewsOfSites((sites) => {
    sites.service(HQ, 1, SHOP, HQ, { bandwidth_limit_mbps: 10 });
    sites.route(HQ, 1, WEB, '10.1.0.0/24', '10.2.1.0/24');
    for (const add of more) add(sites);
  });
const update = (change: ServiceChange) => (views: Views) =>
  decideUpdateService(views, WEB, change, AT_HQ).events;
const create = (change: ServiceChange) => (views: Views) =>
  decideCreateService(views, { source_peer_id: SHOP, target_peer_id: HQ, ...change }, AT_HQ).events;
const reverse = (views: Views) => atOnce(decideReverseService(views, WEB, {}, AT_HQ)).events;
const written = (events: readonly AnyNewEvent[]) => Object.assign({}, ...events.map(({ data }) => data));

t.test('--no-standby brings reject, and excludes direct', async (t) => {
  const both = { use_standby: false, on_failure: 'reject' };
  t.strictSame(written(update({ use_standby: false })(withWeb())), both);
  t.has(written(create({ use_standby: false })(withWeb())), both);
  t.strictSame(update({ use_standby: false })(withWeb(NO_STANDBY)), []);
  for (const decide of [
    () => create({ use_standby: false, on_failure: 'direct' })(withWeb()),
    () => update({ use_standby: false, on_failure: 'direct' })(withWeb()),
    () => update({ on_failure: 'direct' })(withWeb(NO_STANDBY)),
  ])
    t.match(
      answerTo(decide),
      /^on_failure cannot be 'direct' for a service that avoids standby uplinks, because .* allow standby uplinks\.$/,
    );
  const undone = { use_standby: true, on_failure: 'direct' } as const;
  t.strictSame(written(update(undone)(withWeb(NO_STANDBY))), undone);
});

t.test('a stored direct has no effect beside --no-standby, except on the digest', async (t) => {
  const views = withWeb(NO_STANDBY);
  t.equal(views.services.get(WEB)?.on_failure, 'reject');
  t.strictSame(written(update({ use_standby: true })(views)), { on_failure: 'reject', use_standby: true });
  const digestWith = (type: string) => {
    const sites = new Sites();
    sites.add(HQ, 'service.standby_use_set', sites.service(HQ, 1, SHOP, HQ), { use_standby: false });
    const events = sites.events.map((one) =>
      one.type === 'service.standby_use_set' ? { ...one, type } : one,
    );
    return foldOf(events as never).digest('services');
  };
  t.equal(digestWith('service.standby_use_set'), digestWith('service.unknown_to_older_agents'));
});

t.test('the reverse service inherits both settings', async (t) => {
  t.has(written(reverse(withWeb(LOW, NO_STANDBY))), {
    traffic_class: 'low',
    use_standby: false,
    on_failure: 'reject',
  });
});

t.test('a dry run shows a change of the standby rule', async (t) => {
  const hopsOf = (views: Views, change: ServiceChange) => {
    const { before, after } = atOnce(dryRunOf(views, update(change)(views)));
    return atOnce(effectOf(before, after, new Map())).changes.map(({ kind, ...fates }) => [
      kind,
      ...[fates.before, fates.after].map(({ hops: [hop] }) => `${hop?.on_failure} ${hop?.use_standby}`),
    ]);
  };
  t.strictSame(hopsOf(withWeb(), { use_standby: false }), [['failover', 'direct undefined', 'reject false']]);
  t.strictSame(hopsOf(withWeb(NO_STANDBY), { use_standby: true }), [
    ['failover', 'reject false', 'reject undefined'],
  ]);
});

t.test('a limited member takes nothing from other sites', async (t) => {
  const addRoute = (views: Views) =>
    atOnce(decideAddRoutes(views, WEB, [{ priority: 1, dest_cidr: '10.2.0.0/16' }], AT_HQ)).events;
  const metered = (member: PeerId) => (sites: Sites) =>
    sites.add(HQ, 'peer.uplinks_set', member, { uplinks: ['wan0'], standby_uplinks: ['lte0'] });
  const locked = (sites: Sites) => sites.add(HQ, 'service.lock_set', WEB, { locked: true });
  const keeping = (sites: Sites) => {
    sites.add(HQ, 'peer.client_networks_set', SHOP, { client_networks: ['10.1.0.0/24'] });
    sites.add(HQ, 'service.keep_source_set', WEB, { keep_source: true });
  };
  const RAISES = /may not raise the class of service service-1.* --class (high|normal)$/;
  const WIDENS = /may not add traffic or exits to service service-1/;
  for (const [at, [expected, decide, ...given]] of (
    [
      [ALLOWED, create({ traffic_class: 'low', use_standby: false })],
      [/may not create a service of class 'high'/, create({ traffic_class: 'high' })],
      [RAISES, update({ traffic_class: 'high' })],
      [RAISES, update({ traffic_class: 'normal' }), LOW],
      [ALLOWED, update({ traffic_class: 'normal', target_peer_id: SECOND }), HIGH],
      [ALLOWED, update({ transport_type: 'kcp', bandwidth_limit_mbps: 5 }), HIGH],
      [ALLOWED, addRoute, LOW],
      [WIDENS, addRoute, HIGH],
      [WIDENS, update({ target_peer_id: SECOND }), HIGH],
      [WIDENS, update({ fallback_peer_ids: [SECOND] }), HIGH],
      [WIDENS, update({ bandwidth_limit_mbps: 0 }), HIGH],
      [WIDENS, update({ keep_source: false }), HIGH, keeping],
      [ALLOWED, reverse, LOW, NO_STANDBY, keeping],
      [/may not create a service of class 'high'/, reverse, HIGH, keeping],
      [ALLOWED, update({ use_standby: false }), metered(HQ)],
      [ALLOWED, update({ use_standby: true }), NO_STANDBY, metered(SHOP)],
      [/the standby uplink of host-1.* --standby$/, update({ use_standby: true }), NO_STANDBY, metered(HQ)],
      [/may not change the locked service/, update({ use_standby: false }), locked],
      [/may not change the locked service/, update({ traffic_class: 'low' }), locked],
    ] as const
  ).entries()) {
    const views = withWeb(...given);
    t.match(
      answerTo(() => atOnce(requiringSiteRights(views, SHOP, decide(views)))),
      expected,
      `row ${at}`,
    );
  }
});
