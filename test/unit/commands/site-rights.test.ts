/** Each event that a limited member's operator may ask for, inside and outside its rights. */
import t from 'tap';
import type { EventType } from '../../../events/catalogue.ts';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { LIMITED_EVENTS } from '../../../events/roles/standing.ts';
import { requireOwnFacts, requiringSiteRights } from '../../../src/commands/site-rights.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { id, serviceSettings } from '../projections/history.ts';
import { ALLOWED, answerTo, HQ, SECOND, SHOP, viewsOfSites } from './sites.ts';

const [OWN, FOREIGN, WIDE, TRANSPARENT, NEW] = [1, 2, 3, 4, 9].map((n) => id('svc', n));

const event = (type: EventType, entity: unknown, data: object = {}) =>
  ({ type, entity, data }) as AnyNewEvent;
const created = (data: object) => event('service.created', NEW, { ...serviceSettings(9, SHOP, HQ), ...data });
const updated = (service: unknown, data: object) => event('service.updated', service, data);
/** Service n has route n. */
const onRoute = (type: EventType, n: number, data: object = {}) =>
  event(type, id('rte', n), { service_id: id('svc', n), ...data });
const added = (n: number, dest_cidr: string) => onRoute('route.added', n, { source_cidr: null, dest_cidr });

t.test('a site changes only its own services, within its reach, and without an interface', async (t) => {
  const views = viewsOfSites((sites) => {
    const transparent = { requires_interface: true, fully_transparent: true };
    sites.route(HQ, 1, sites.service(HQ, 1, SHOP, HQ), null, '10.2.1.0/24');
    sites.route(HQ, 2, sites.service(HQ, 2, SECOND, HQ), null, '10.2.2.0/24');
    sites.route(HQ, 3, sites.service(HQ, 3, SHOP, HQ), null, '10.9.0.0/16');
    sites.route(HQ, 4, sites.service(HQ, 4, SHOP, HQ, transparent), '10.1.0.0/16', '10.2.4.0/24');
    sites.route(HQ, 6, sites.service(HQ, 6, SHOP, HQ, transparent), null, '10.2.6.0/24');
    sites.add(HQ, 'service.lock_set', sites.service(HQ, 5, SHOP, HQ), { locked: true });
  });
  const cases: readonly (readonly [RegExp, ...AnyNewEvent[]])[] = [
    [
      ALLOWED,
      created({}),
      created({ name: NEW }),
      added(1, '10.3.1.0/24'),
      added(6, '10.3.1.0/24'),
      onRoute('route.updated', 4, { source_cidr: '10.1.1.0/24' }),
      updated(OWN, { name: 'Service-1' }),
      updated(OWN, { name: 'Service-3' }),
      updated(OWN, { target_peer_id: SECOND }),
      updated(WIDE, { bandwidth_limit_mbps: 5 }),
      updated(TRANSPARENT, { bandwidth_limit_mbps: 5 }),
      updated(TRANSPARENT, { requires_interface: false, fully_transparent: false }),
      event('service.fallbacks_set', OWN, { fallback_peer_ids: [SECOND] }),
      onRoute('route.updated', 3, { dest_cidr: '10.2.3.0/24' }),
      onRoute('route.updated', 4, { priority: 1 }),
      onRoute('route.choice_set', 1, { protocol: 'tcp', ports: null, except_cidrs: [] }),
      onRoute('route.include_local_set', 1, { include_local: true, routes: [] }),
      onRoute('route.deleted', 3),
      event('service.flows_reset', OWN),
      event('service.chosen_flows_reset', OWN),
      event('service.deleted', OWN),
    ],
    [
      /only the services whose entry is host-3, which excludes service-2/,
      added(2, '10.2.1.0/24'),
      updated(FOREIGN, { source_peer_id: SHOP }),
      event('service.fallbacks_set', FOREIGN, { fallback_peer_ids: [] }),
      onRoute('route.updated', 2),
      onRoute('route.choice_set', 2),
      onRoute('route.include_local_set', 2),
      onRoute('route.deleted', 2),
      event('service.flows_reset', FOREIGN),
      event('service.chosen_flows_reset', FOREIGN),
      event('service.deleted', FOREIGN),
    ],
    [/which excludes svc_0+9\./, event('service.deleted', NEW)],
    [
      /may have only services whose entry is host-3/,
      created({ source_peer_id: SECOND }),
      updated(OWN, { source_peer_id: SECOND }),
    ],
    [
      /may not route to 10.9.0.0\/16: its reach is 10.2.0.0\/16, 10.3.0.0\/16.*--reach \S+3.0.0\/16,10.9.0.0\/16$/,
      added(1, '10.9.0.0/16'),
      onRoute('route.updated', 1, { dest_cidr: '10.9.0.0/16' }),
      onRoute('route.choice_set', 3, { protocol: 'udp', ports: null, except_cidrs: [] }),
      updated(WIDE, { target_peer_id: SECOND }),
      event('service.fallbacks_set', WIDE, { fallback_peer_ids: [SECOND] }),
    ],
    [
      /may not set up an interface/,
      created({ requires_interface: true }),
      updated(OWN, { requires_interface: true }),
      updated(TRANSPARENT, { target_peer_id: SECOND }),
      updated(TRANSPARENT, { fully_transparent: false }),
      updated(TRANSPARENT, { desired_ipv4_cidr: '10.2.7.1/24' }),
      updated(TRANSPARENT, { desired_ipv6_cidr: 'fd00::1/64' }),
    ],
    [
      /only source networks/,
      added(4, '10.3.1.0/24'),
      onRoute('route.updated', 4, { source_cidr: '10.0.0.0/8' }),
    ],
    [/looks like that of service service-2/, updated(OWN, { name: 'Service-2' })],
    [/looks like that of service service-5/, updated(OWN, { name: 'Service-5' })],
    [/may neither lock nor unlock/, event('service.lock_set', OWN, { locked: true })],
    [/may change only its own services/, event('peer.updated', SHOP, { version: '2.0.0' })],
  ];
  const judge = (...events: AnyNewEvent[]) =>
    answerTo(() => atOnce(requiringSiteRights(views, SHOP, events)));
  for (const [answer, ...events] of cases)
    for (const one of events) t.match(judge(one), answer, JSON.stringify(one));
  t.match(judge(created({}), added(9, '10.2.1.0/24')), ALLOWED, 'a route of a new service');
});

t.test('a site that has used its share of the license can still change its services', async (t) => {
  const views = viewsOfSites((sites) => {
    for (let n = 10; n < 61; n += 1) sites.service(HQ, n, n < 59 ? SHOP : SECOND, HQ);
  });
  const judge = (one: AnyNewEvent) => answerTo(() => atOnce(requiringSiteRights(views, SHOP, [one])));
  t.match(judge(created({})), /fewer services \(49\) than the license has left \(49\)/);
  t.match(judge(updated(id('svc', 10), { bandwidth_limit_mbps: 5 })), ALLOWED);
});

t.test('a limited member signs only its own facts, and the refusal names the command', async (t) => {
  const views = viewsOfSites();
  const moved = event('peer.updated', SHOP, { address: 'a:1' });
  const started = event('agent.started', 'agent');
  const judge = (...events: AnyNewEvent[]) => answerTo(() => requireOwnFacts(views, SHOP, events));
  t.match(judge(started, ...Array(LIMITED_EVENTS).fill(moved)), ALLOWED);
  t.match(judge(...Array(LIMITED_EVENTS + 1).fill(moved)), /used up its quota of events/);
  for (const [one, remedy] of [
    [event('peer.removed', HQ), `arctic peers delete ${HQ}`],
    [event('peer.raised', SHOP), `arctic peers update ${SHOP} --role full`],
    [event('peer.limited', HQ, { reach: [] }), `arctic peers update ${HQ} --role limited --reach ''`],
    [event('invitation.created', 'inv_1'), 'arctic peers invite'],
    [event('invitation.revoked', 'inv_1'), 'arctic peers uninvite inv_1'],
    [event('peer.updated', HQ), 'Run the same command on a full member (host-1, host-2).'],
  ] as const) {
    t.match(judge(moved, one), remedy);
    t.match(
      answerTo(() => requireOwnFacts(views, HQ, [one])),
      ALLOWED,
    );
  }
});
