/** Drawn commands about sites. The witness is the operator's own list of sites, compared with the tables that the kernel gets. */
import { deepStrictEqual, equal } from 'node:assert/strict';
import { BlockList } from 'node:net';
import t from 'tap';
import { Fold } from '../../../projections/fold.ts';
import { createProjections } from '../../../projections/runner.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { ArcticError } from '../../../src/vocabulary/errors.ts';
import fc from '../../properties.ts';
import { deriveOne } from '../projections/derived.ts';
import { MemoryLog } from '../projections/memory-log.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';
import { createOffices } from './offices.ts';

const POOL = [
  '10.1.0.0/24',
  '10.1.0.0/16',
  '10.2.0.0/24',
  '10.2.0.128/25',
  '10.3.0.0/24',
  '10.4.0.0/24',
  '10.5.0.0/24',
  'fd01::/64',
  'fd02::/64',
];
const familyOf = (ip) => (ip.includes(':') ? 'ipv6' : 'ipv4');
function contains(outer, inner) {
  const [[network, length], [address]] = [outer.split('/'), inner.split('/')];
  const list = new BlockList();
  list.addSubnet(network, Number(length), familyOf(network));
  return list.check(address, familyOf(address));
}

const steps = fc.array(
  fc.record({
    act: fc.constantFrom(
      'set',
      'set',
      'set',
      'grant',
      'gateways',
      'delete',
      'hub',
      'reach',
      'standby',
      'links',
      'links',
    ),
    name: fc.constantFrom('hq', 'a', 'b', 'c'),
    networks: fc.subarray(POOL, { minLength: 1, maxLength: 2 }),
    hosts: fc.subarray([0, 1, 2, 3, 4, 5], { minLength: 1, maxLength: 2 }),
  }),
  { minLength: 30, maxLength: 30 },
);

/** The change for a step, and the list as it would be afterwards. */
function planned(list, { act, name, networks, hosts }, peers) {
  const next = structuredClone(list);
  const [site, gateway_ids] = [next.sites[name], hosts.map((n) => peers[n])];
  if (site === undefined) {
    next.sites[name] = { networks, gateway_ids };
    return [{ kind: 'create_site', settings: { name, networks, gateway_ids } }, next];
  }
  if (act === 'delete' && name !== list.hub) {
    delete next.sites[name];
    next.links = list.links.filter((pair) => !pair.includes(name));
    if (list.standby === name) next.standby = undefined;
    return [{ kind: 'delete_site', id: name }, next];
  }
  if (act === 'standby') {
    next.standby = [list.hub, list.standby].includes(name) ? undefined : name;
    return [{ kind: 'connect_sites', settings: { standby_hub: next.standby ?? null } }, next];
  }
  if (act === 'links') {
    const others = Object.keys(list.sites).filter((other) => ![name, list.hub].includes(other));
    next.links = name === list.hub ? [] : others.slice(0, hosts.length).map((other) => [name, other]);
    return [{ kind: 'connect_sites', settings: { links: next.links } }, next];
  }
  if (act === 'hub') {
    next.links = list.links.filter((pair) => !pair.includes(name));
    if (list.standby === name) next.standby = list.hub;
  }
  if (act === 'hub' || act === 'reach') {
    const settings =
      act === 'hub' ? { hub: name } : { branches_reach: list.branches_reach === 'all' ? 'hub' : 'all' };
    return [
      { kind: 'connect_sites', settings },
      { ...next, ...settings },
    ];
  }
  const settings = act === 'gateways' ? { gateway_ids } : { networks };
  Object.assign(site, settings);
  return [
    act === 'grant'
      ? { kind: 'update_peer', id: site.gateway_ids.at(-1), settings: { client_networks: networks } }
      : { kind: 'update_site', id: name, settings },
    next,
  ];
}

const isValid = ({ sites }) =>
  Object.values(sites).every((a, _, all) =>
    all.every(
      (b) =>
        a === b ||
        (!a.gateway_ids.some((id) => b.gateway_ids.includes(id)) &&
          !a.networks.some((x) => b.networks.some((y) => contains(x, y)))),
    ),
  );

/** Each remote network with the exits for it. Branches that are kept apart have the same routes. */
function expectedAt({ sites, hub, standby, links }, peer) {
  const own = Object.keys(sites).find((name) => sites[name].gateway_ids.includes(peer));
  const hubs = own === standby ? [] : own === hub ? [standby] : [hub, standby];
  const isNext = (name) =>
    [hub, standby].includes(own) || links.some((pair) => pair.includes(own) && pair.includes(name));
  const exitsTo = (name) =>
    [...new Set([isNext(name) && name, ...hubs])].flatMap((site) => sites[site]?.gateway_ids ?? []);
  return Object.keys(own ? sites : {})
    .filter((name) => name !== own)
    .flatMap((name) => sites[name].networks.map((cidr) => `${cidr} ${exitsTo(name).toSorted()}`))
    .sort();
}

function described(rows, { entries }) {
  const exitsOf = (id) =>
    entries
      .filter((one) => one.service_id === id)
      .flatMap((one) => [one.peer_id, ...(one.standby_peer_ids ?? [])]);
  const winners = new Map(
    rows.toSorted((a, b) => a.priority - b.priority).map((row) => [row.dest_cidr, row]),
  );
  return [...winners.values()].map((row) => `${row.dest_cidr} ${exitsOf(row.service_id).sort()}`).sort();
}

t.test('every gateway routes each network to its one site', async (t) => {
  let accepted = 0;
  await fc.assert(
    fc.property(steps, (drawn) => {
      const { hq, log, views, admit, invite, change } = createOffices(t);
      const peers = [hq, ...[1, 2, 3, 4, 5].map((n) => admit(`host${n}`, invite({ role: 'full' })))];
      const copy = new MemoryLog();
      const hosts = peers.map((localPeer) =>
        createProjections({ localPeer }, { log: copy, clock: new VirtualClock() }),
      );
      for (const host of hosts) host.start();
      let list = {
        hub: 'hq',
        branches_reach: 'all',
        links: [],
        sites: { hq: { networks: ['10.0.0.0/24'], gateway_ids: [hq] } },
      };
      for (const step of drawn) {
        const [one, next] = planned(list, step, peers);
        try {
          change(one);
          list = next;
          accepted += 1;
        } catch (error) {
          if (!(error instanceof ArcticError) || isValid(next)) throw error;
        }
        equal(isValid(list), true, JSON.stringify(one));
        copy.append([...log.stored({ after: copy.head })].flat());
        for (const [n, host] of hosts.entries()) {
          const rows = atOnce(host.desiredRoutes()).captured.flatMap(({ blocks }) => blocks.flat());
          deepStrictEqual(described(rows, host.desired('tproxy')), expectedAt(list, peers[n]));
        }
      }
      // Another order of arrival, with a snapshot in the middle.
      let fold = new Fold();
      for (const [n, event] of copy.events.toReversed().entries()) {
        fold.apply(event);
        if (n === copy.events.length >> 1) fold = Fold.decode(fold.encode());
      }
      deepStrictEqual(fold.sites().all, views.sites().all);
      deepStrictEqual(fold.sites().layout, views.sites().layout);
      for (const peer of peers) {
        const rows = deriveOne('firewall', fold, peer).classes.flatMap(({ routes }) => routes);
        deepStrictEqual(described(rows, deriveOne('tproxy', fold, peer)), expectedAt(list, peer));
      }
    }),
    { numRuns: 15 },
  );
  t.ok(accepted > 100, `${accepted} commands were accepted`);
});
