/** Finds the old peers whose place a new member may have taken. */
import { setTimeout as sleep } from 'node:timers/promises';
import { namedExits } from '../../projections/desired/relevant.ts';
import { likenessOf } from '../../src/vocabulary/succession.ts';
import type { BriefService, Peer } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { printable } from '../output/terminal.ts';

export interface Succession {
  readonly old: Peer;
  readonly successor: Peer;
  /** Those that name the old peer. */
  readonly services: readonly BriefService[];
  /** False: the old peer may be another host that is just down. */
  readonly isLikely: boolean;
}

export const hasDeparted = ({ state }: Peer): boolean => state === 'left' || state === 'removed';

export const isHeard = ({ state, is_local, heard_by }: Peer): boolean =>
  is_local || state === 'active' || (heard_by?.length ?? 0) > 0;

export const servicesOf = (all: readonly BriefService[], { id }: Peer): readonly BriefService[] =>
  all.filter((service) => [service.source_peer_id, ...namedExits(service)].includes(id));

/** Pure; the likely ones first. */
function successionsOf(
  silent: readonly Peer[],
  all: readonly BriefService[],
  successors: readonly Peer[],
): readonly Succession[] {
  return silent
    .flatMap((old) =>
      successors.flatMap((successor) => {
        const [likeness, services] = [likenessOf(old, successor), servicesOf(all, old)];
        if (likeness === undefined || (hasDeparted(old) && services.length === 0)) return [];
        // A dialed address is better evidence than one that this host only has itself.
        const isSameHost = likeness === 'address' && (old.name === successor.name || !successor.is_local);
        return [{ old, successor, services, isLikely: isSameHost || hasDeparted(old) }];
      }),
    )
    .sort((a, b) => Number(b.isLikely) - Number(a.isLikely));
}

/** Members take this long to miss a host that has ended without a farewell: an idle heartbeat, and the probes after it. */
const MISSED_WITHIN_MS = 60_000;

/**
 * The predecessors of the asked host, and of `other`, with which it has just joined; either may be the new one. Two sites can use one
 * private address, so a peer that some member hears is no predecessor.
 */
export async function findSuccessions(
  { clock, terminal }: Context,
  client: Client,
  other?: string,
): Promise<readonly Succession[]> {
  const end = clock.monotonic() + (other === undefined ? 0 : MISSED_WITHIN_MS);
  const services = await briefServices(client);
  for (; ; await sleep(1_000)) {
    const peers = await client.list('/v1/peers', 'peers');
    const successors = peers.filter(({ id, is_local }) => is_local || id === other);
    const others = peers.filter((peer) => !successors.includes(peer));
    const alike = others.filter((old) => successors.some((one) => likenessOf(old, one) !== undefined));
    if (alike.length === 0) return [];
    // A host that has just joined has not tried every peer yet, so the other one is asked too.
    const headers = { 'x-arctic-peer': other ?? '' };
    const there =
      other === undefined
        ? undefined
        : await client.get('/v1/cluster/status', { headers }).catch(() => undefined);
    const isAlive = (old: Peer): boolean =>
      !hasDeparted(old) &&
      (isHeard(old) || there?.peers.some(({ id, state }) => id === old.id && state === 'active') === true);
    const twin = alike.find(
      (old) =>
        isAlive(old) && successors.some(({ name, address }) => name === old.name && address === old.address),
    );
    if (twin !== undefined && clock.monotonic() < end) {
      terminal.status(printable(`checking whether the existing peer named ${twin.name} still responds ...`));
      continue;
    }
    terminal.status('');
    return successionsOf(
      alike.filter((old) => !isAlive(old)),
      services,
      successors,
    ).map((one) => (there === undefined && one.old.state === 'pending' ? { ...one, isLikely: false } : one));
  }
}

export function successionText({ old, successor, services }: Succession): string {
  const host = successor.is_local ? 'This host' : `Peer ${successor.name}`;
  const state = hasDeparted(old) ? 'is no longer a member' : 'does not respond';
  const owned = services.length === 0 ? '' : ` The old peer is still used by ${serviceNames(services)}.`;
  return `${host} has the ${likenessOf(old, successor)} of the old peer ${old.name} (${old.address}), which ${state}.${owned}`;
}

export function serviceNames(services: readonly { readonly name: string }[]): string {
  if (services.length > 4) return `${services.length} services`;
  return `service${services.length === 1 ? '' : 's'} ${services.map(({ name }) => name).join(', ')}`;
}

export const replaceCommand = ({ old, successor }: Succession): string =>
  `arctic peers replace ${old.id}${likenessOf(old, successor) === 'address' ? '' : ` ${successor.id}`}`;
