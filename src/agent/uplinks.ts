/** Wires the routing of this host's uplinks, and the paths that follow from them. */
import { isIPv6, type Socket } from 'node:net';
import { uplinkMark } from '../../projections/desired/marks.ts';
import { fullMembers, isLimited } from '../../projections/roles.ts';
import { isMember } from '../commands/peers.ts';
import { observed } from '../desired-state/observed.ts';
import { pathsTo, uplinksTo } from '../desired-state/paths.ts';
import type { GossipService } from '../gossip/gossip.ts';
import { formerUplinks, watchStranding } from '../host/stranding.ts';
import { createUplinkRace } from '../host/uplink-race.ts';
import { NO_UPLINKS, type OwnUplinks, type UplinkState } from '../reconcilers/uplinks/contract.ts';
import { createUplinksReconciler } from '../reconcilers/uplinks.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import { canonicalIp, type Declared, endsOfPath, uplinksOf } from '../vocabulary/net/uplinks.ts';
import type { Core } from './core.ts';

export type Uplinks = Awaited<ReturnType<typeof wireUplinks>>;

/** The routing is in place before the agent's first packet, and until its last. */
export async function wireUplinks(
  { settings, logger, undo, clock, kernel, identity, log, views }: Core,
  resolved: (host: string) => readonly string[],
) {
  const own = observed(NO_UPLINKS);
  const declared = () => uplinksOf(views.peers.get(identity.peerId) ?? {});
  /** This host's declarations so far, while it is stranded. */
  let history: readonly Declared[] | undefined;
  /** The former uplinks that are routed for gossip. No traffic of a service takes them. */
  let former = NO_UPLINKS;
  const inputListeners = new Set<() => void>();
  const desired = () => [...declared(), ...formerUplinks(declared(), history ?? [])];
  function routed(all: OwnUplinks): void {
    const isDeclared = ({ name }: UplinkState) => declared().some((one) => one.name === name);
    const uplinks = all.uplinks.filter(isDeclared);
    former = { ...all, uplinks: all.uplinks.filter((one) => !isDeclared(one)) };
    own.set(uplinks.length === 0 ? NO_UPLINKS : { ...all, uplinks });
  }
  const peerAddresses = () =>
    views.peers
      .list()
      .filter(({ id }) => id !== identity.peerId)
      .flatMap(({ address, inside_address = address, uplink_addresses = {} }) => [
        ...[address, inside_address].flatMap((one) => resolved(splitAddress(one).host)),
        ...Object.values(uplink_addresses).flat(),
      ])
      .flatMap((ip) => canonicalIp(ip) ?? []);
  const reconciler = createUplinksReconciler(
    { apiPort: settings.apiPort },
    { kernel, desired, peerAddresses, routed },
  );
  if (!settings.observeOnly) {
    undo.add('routing of uplinks', () => reconciler.cleanup('all'));
    // The first pass of the reconcilers repeats it, and records a failure.
    if (reconciler.desired().length > 0)
      await reconciler
        .observe()
        .then(async (host) => reconciler.apply(await reconciler.plan(reconciler.desired(), host)))
        .catch((err: unknown) => logger.warn({ err }, 'could not route the uplinks'));
  }

  function endsOf(id: PeerId) {
    const peer = views.peers.get(id);
    return uplinksOf(peer ?? {}).map((one) => ({
      ...one,
      addresses: peer?.uplink_addresses?.[one.name] ?? [],
    }));
  }

  const race = createUplinkRace<Socket>({
    clock,
    contenders: (ip) =>
      uplinksTo(own.current(), ip).map(({ number, standby }) => ({ mark: uplinkMark(number), standby })),
    detours: (ip) =>
      history?.length ? [0, ...uplinksTo(former, ip).map(({ number }) => number)].map(uplinkMark) : [],
  });
  undo.add('race of uplinks', race.stop);

  return {
    reconciler,
    /** The reconciler needs a pass when this text changes. */
    inputs: () => (desired().length === 0 ? '' : JSON.stringify([desired(), peerAddresses()])),
    onInputs: (listener: () => void): void => void inputListeners.add(listener),
    race,
    /** Lets gossip use other lines while it reaches no member. */
    watch(gossip: Pick<GossipService, 'isReached' | 'sync'>) {
      const self = identity.peerId;
      return watchStranding({
        clock,
        isReached() {
          // Changes come from full members.
          const members = isLimited(views, self) ? fullMembers(views) : views.peers.list().filter(isMember);
          const others = members.filter(({ id }) => id !== self);
          return others.length === 0 || others.some(({ id }) => gossip.isReached(id));
        },
        isInUse: race.hasDetour,
        changed(isStranded) {
          const wasDetoured = Boolean(history?.length);
          history = isStranded
            ? log
                .read({ entity: self, types: ['peer.uplinks_set'] })
                .flatMap((event) => (event.type === 'peer.uplinks_set' ? [event.data] : []))
            : undefined;
          if (history?.length)
            logger.warn(
              "no member responds, so gossip also tries the host's own routing and its former uplinks",
            );
          else if (wasDetoured) logger.info('gossip uses only the declared uplinks again');
          else return;
          for (const listener of inputListeners) listener();
          if (isStranded) void gossip.sync();
        },
      });
    },
    /** The addresses of each uplink of the peer that this host may dial: one of each family. */
    hostsOf(peer: PeerId, inUse: string | undefined) {
      const ends = endsOf(peer);
      const paths = pathsTo(own.current(), ends, inUse) ?? [];
      return [false, true].flatMap((isOtherFamily) =>
        paths.flatMap(({ number, ip: first = '', candidates }) => {
          const end = ends[endsOfPath(number).theirs - 1];
          const ip = candidates.find((one) => (isIPv6(one) !== isIPv6(first)) === isOtherFamily) ?? '';
          return end?.addresses.includes(ip) ? [{ ip, standby: end.standby }] : [];
        }),
      );
    },
    /** The declared uplinks of this host: usable or why not, and their addresses. */
    state: () => own.current().uplinks,
    onChanged: own.onChanged,
    /** `inUse`: the address at which the peer is dialed. Undefined while neither host has uplinks. */
    pathsTo: (peer: PeerId, inUse: string | undefined, listed?: readonly string[]) =>
      pathsTo(own.current(), endsOf(peer), inUse, listed),
  };
}
