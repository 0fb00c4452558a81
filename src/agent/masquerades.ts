/** Follows the networks that this entry masquerades. Services with `keep_source` show their clients with the entry's own address. */

import { isDeepStrictEqual } from 'node:util';
import type { DesiredFirewall, DesiredTproxy } from '../../projections/desired/contract.ts';
import { hasNeighbors } from '../../projections/desired/interface-roles.ts';
import { memoLast } from '../../projections/desired/memo.ts';
import { observed } from '../desired-state/observed.ts';
import type { Masquerade } from '../engines/tproxy/contract.ts';
import { isMasqueraded } from '../host/firewall/masqueraded.ts';
import { createFirewallReader } from '../host/firewall/reader.ts';
import type { HostPicture } from '../host/picture.ts';
import type { Kernel } from '../kernel/contract.ts';
import { networkOf } from '../kernel/rt/cidr.ts';
import { ownSources } from '../rules/tunnel/kept-plan.ts';
import { createTimeShare } from '../scheduling/time-share.ts';
import type { Cidr } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { familyOf } from '../vocabulary/net/cidr.ts';
import { overlaps } from '../vocabulary/net/route-choice.ts';

export interface MasqueradeDeps {
  readonly kernel: Pick<Kernel, 'nft' | 'rt' | 'otherFilters' | 'watch'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly desired: () => { readonly tproxy: DesiredTproxy; readonly firewall: DesiredFirewall };
  /** The networks that this host's site keeps local. Their clients reach no other site, whatever the rules do. */
  readonly localNetworks: () => readonly string[] | undefined;
  readonly logger: { warn(fields: object, text: string): void };
}

const SETTLE_MS = 250;
/** Reads take at most this share of the time, because Kubernetes changes its rules all the time. */
const READ_SHARE = 1 / 50;
const MAX_REST_MS = 60_000;
/** A new bridge gets its rules and its first container within this time, so the reads go on. iptables-legacy gives no notice. */
const NEW_BRIDGE_MS = 3_000;
const MAX_WAIT_MS = 1_000;
const RETRY_MS = 10_000;
/** For each family. Every network is evaluated against each. */
const MAX_DESTINATIONS = 8;

function destinationsOf({ classes }: DesiredFirewall, services: ReadonlySet<string>): readonly string[] {
  const found = { ipv4: new Set<string>(), ipv6: new Set<string>() };
  for (const { family, blocks } of classes)
    for (const block of blocks)
      for (const { service_id, dest_cidr } of block) {
        if (found[family].size === MAX_DESTINATIONS) break;
        if (services.has(service_id))
          found[family].add(dest_cidr ?? (family === 'ipv4' ? '0.0.0.0/0' : '::/0'));
      }
  return [...found.ipv4, ...found.ipv6];
}

/** The networks that this entry may show, and the destinations of its services with `keep_source`. Undefined without such a service. */
function scopeOf(
  entries: DesiredTproxy['entries'],
  firewall: DesiredFirewall,
  local: readonly string[] = [],
) {
  const keeping = entries.filter(({ kept_sources }) => kept_sources);
  const declared = keeping[0]?.kept_sources;
  const services = new Set(keeping.map(({ service_id }) => service_id));
  const real = firewall.mapping?.networks.map((one) => one.real) ?? [];
  return (
    declared && { declared, local: [...local, ...real], destinations: destinationsOf(firewall, services) }
  );
}
type Scope = ReturnType<typeof scopeOf>;

/** The neighbors on an uplink belong to no site, whatever the rules do with their packets. */
function addressesIn({ snapshot: { addresses, links }, interfaces }: HostPicture) {
  const outer = new Set(interfaces.flatMap(({ name, leadsOut }) => (leadsOut ? name : [])));
  const uplinks = links.flatMap(({ index, name }) => (outer.has(name) ? index : []));
  return { addresses, uplinks };
}
type Addresses = ReturnType<typeof addressesIn>;

async function findMasquerades(
  { kernel, clock }: MasqueradeDeps,
  scope: Scope,
  { addresses, uplinks }: Addresses,
): Promise<readonly Masquerade[]> {
  if (scope === undefined) return [];
  const { declared, local, destinations } = scope;
  const own = ownSources(declared, addresses);
  const candidates = addresses
    .filter(({ cidr }) => hasNeighbors(cidr))
    .flatMap(({ cidr: text, linkIndex }) => {
      const cidr = networkOf(text) as Cidr;
      const address = own[familyOf(cidr)];
      if (
        address === undefined ||
        uplinks.includes(linkIndex) ||
        [...declared, ...local].some((one) => overlaps(one, cidr))
      )
        return [];
      return { cidr, linkIndex, address };
    });
  if (candidates.length === 0) return [];
  const judge = createFirewallReader({ elements: false }, { kernel, clock });
  const found = await judge((host) => candidates.filter((one) => isMasqueraded(host, one, destinations)));
  return [...new Map(found.map(({ cidr, address }) => [cidr, { cidr, address }])).values()];
}

export function createMasqueradeWatch(deps: MasqueradeDeps) {
  const { kernel, clock, logger } = deps;
  const masquerades = observed<readonly Masquerade[]>([]);
  let unwatch: (() => void) | undefined;
  let cancel: (() => void) | undefined;
  let turn = Promise.resolve();
  let catchingUp: Promise<void> | undefined;
  const scopeNow = memoLast(scopeOf);
  let scope: Scope;
  let host: Addresses = { addresses: [], uplinks: [] };
  const share = createTimeShare(READ_SHARE, MAX_REST_MS);
  let hurriesUntil = 0;

  async function read(): Promise<void> {
    const begun = clock.monotonic();
    try {
      masquerades.set(await findMasquerades(deps, scope, host));
      share.spend(begun, clock.monotonic() - begun);
      if (clock.monotonic() < hurriesUntil) readAfter(SETTLE_MS);
    } catch (error) {
      logger.warn({ err: error }, 'could not find the networks that this host masquerades');
      readAfter(RETRY_MS);
    }
  }

  function readAfter(ms: number): void {
    if (unwatch === undefined || scope === undefined) return;
    cancel ??= clock.after(ms, () => {
      cancel = undefined;
      turn = turn.then(read);
    });
  }

  function refresh(): void {
    const now = clock.monotonic();
    readAfter(now < hurriesUntil ? SETTLE_MS : Math.max(SETTLE_MS, share.restUntil() - now));
  }

  function hurry(): void {
    if (clock.monotonic() >= hurriesUntil) {
      cancel?.();
      cancel = undefined;
    }
    hurriesUntil = clock.monotonic() + NEW_BRIDGE_MS;
    refresh();
  }

  return {
    masquerades,
    follow(picture: HostPicture): void {
      const before = host;
      host = addressesIn(picture);
      if (!isDeepStrictEqual(host, before)) refresh();
    },
    /** Follows the services and routes. The reconcilers wait for it, or a new service would refuse the first connections of containers. */
    catchUp(): Promise<void> | undefined {
      const { tproxy, firewall } = deps.desired();
      const next = scopeNow(tproxy.entries, firewall, deps.localNetworks());
      if (isDeepStrictEqual(next, scope)) return catchingUp;
      scope = next;
      turn = turn.then(read);
      // A large ruleset must not hold up the connections that a restart hands over.
      const waited: Promise<void> = new Promise<void>((resolve) => {
        void turn.then(clock.after(MAX_WAIT_MS, resolve)).then(resolve);
      }).then(() => {
        if (catchingUp === waited) catchingUp = undefined;
      });
      catchingUp = waited;
      return waited;
    },
    async start(): Promise<void> {
      // The host's snapshot has no firewall rules.
      unwatch = kernel.watch(({ subsystem, overrun }) => {
        if (subsystem === 'bridge') hurry();
        else if (overrun || subsystem === 'nftables') refresh();
      });
    },
    stop(): Promise<void> {
      unwatch?.();
      unwatch = undefined;
      cancel?.();
      return turn;
    },
  };
}
