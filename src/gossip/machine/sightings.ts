/**
 * Tells a peer behind NAT where this host reaches it. A `sighted` request names the address to which it is sent, so its arrival
 * is the proof. A carrier-grade NAT lets none through.
 */

import { isIP } from 'node:net';
import { isLimited } from '../../../projections/roles.ts';
import type { Sighting } from '../../commands/contract.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { formatAddress, parseAddress, splitAddress } from '../../vocabulary/net/address.ts';
import type { Request } from '../messages.ts';
import { HANDSHAKE_TIMEOUT, retryUnreachable } from '../parameters.ts';
import type { Sessions } from '../sessions.ts';
import type { CallResult, Channel } from './channel.ts';
import type { MachineDeps } from './core.ts';
import { addressEndpoints, type Link } from './links.ts';

export interface Sightings {
  /** The peer has dialed this host from that IP address. */
  noteSource(link: Link, remoteAddress: string): void;
  sourceOf(peer: PeerId): string | undefined;
  /** The peer reaches this host at `host`; null: nowhere any more. */
  receive(link: Link, request: Extract<Request, { kind: 'sighted' }>): void;
  /** The hint at which a limited peer says that it dials this host. Only an operator acts on it. */
  hintOf(link: Link): string | undefined;
  all(): readonly Sighting[];
  /** Drops the sightings so far at such addresses. */
  forget(isLost: (host: string) => boolean): void;
  tick(): void;
}

export interface SightingsDeps {
  readonly machine: MachineDeps;
  readonly sessions: Pick<Sessions, 'forSending'>;
  readonly channel: Pick<Channel, 'call'>;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
}

/** A peer that cannot be dialed is tried at doubling intervals up to this one, ms: its line may be metered. */
const LONGEST_PAUSE = 900_000;

interface Watch {
  source: string;
  /** Session, recorded address and source of the last try. */
  tried?: string;
  isTrying?: boolean;
  isReached?: boolean;
  failures: number;
  retryAt: number;
}

export function createSightings(deps: SightingsDeps, options: { readonly heartbeat: number }): Sightings {
  const { machine, links } = deps;
  const { clock, views } = machine;
  const watches = new WeakMap<Link, Watch>();
  const received = new WeakMap<Link, string>();
  const dialed = new WeakMap<Link, string | undefined>();
  const theirHints = new WeakMap<Link, string | undefined>();
  /** The hint that the peer was last told, and the session of that time. */
  const told = new WeakMap<Link, { readonly hint: string | undefined; readonly session: string }>();

  function ownHint({ peer, hints: { proved } }: Link): string | undefined {
    if (proved === undefined || proved === views.peers.get(peer)?.address) return undefined;
    return isLimited(views, machine.identity.peerId) ? proved : undefined;
  }

  function sighted(link: Link, host: string | null): Request {
    const hint = ownHint(link);
    return { kind: 'sighted', host, ...(hint && { hint }) };
  }

  /** A limited host cannot correct the peer's record, so it tells the peer. */
  function tellHint(link: Link): void {
    const [hint, last] = [ownHint(link), told.get(link)];
    if (hint === undefined && last?.hint === undefined) return;
    const session = deps.sessions.forSending(link.peer)?.id;
    if (session === undefined || (hint === last?.hint && session === last?.session)) return;
    told.set(link, { hint, session });
    deps.call(link, sighted(link, null), ({ ok }) => {
      if (!ok)
        clock.after(retryUnreachable(options.heartbeat), () =>
          told.set(link, { hint: hint ?? last?.hint, session: '' }),
        );
    });
  }

  function tryInTurn(link: Link, addresses: readonly string[], done: (isReached: boolean) => void): void {
    const [address, ...others] = addresses;
    if (address === undefined || links.get(link.peer) !== link) {
      done(false);
      return;
    }
    const request = sighted(link, splitAddress(address).host);
    deps.channel.call(link.peer, addressEndpoints(address), request, HANDSHAKE_TIMEOUT, ({ ok }) =>
      ok ? done(true) : tryInTurn(link, others, done),
    );
  }

  function review(link: Link, watch: Watch): void {
    const peer = views.peers.get(link.peer);
    const session = deps.sessions.forSending(link.peer);
    if (peer === undefined || session === undefined) return;
    const source = formatAddress({ ...splitAddress(peer.address), host: watch.source });
    if (source === peer.address && peer.inside_address === undefined) return;
    const situation = `${session.id} ${peer.address} ${source}`;
    if (situation === watch.tried && clock.monotonic() < watch.retryAt) return;
    if (isIP(splitAddress(peer.address).host) === 0) return;
    if (situation !== watch.tried) watch.failures = 0;
    watch.tried = situation;
    watch.isTrying = true;
    tryInTurn(link, [...new Set([peer.address, source])], (isReached) => {
      if (watch.isReached && !isReached) deps.call(link, sighted(link, null), () => {});
      const pause = Math.min(LONGEST_PAUSE, retryUnreachable(options.heartbeat) * 2 ** watch.failures);
      watch.retryAt = isReached ? Number.POSITIVE_INFINITY : clock.monotonic() + pause;
      watch.failures += 1;
      watch.isReached = isReached;
      watch.isTrying = false;
    });
  }

  return {
    noteSource(link, remoteAddress) {
      const source = remoteAddress.replace(/^::ffff:/i, '');
      const watch = watches.get(link);
      if (watch?.source === source || isIP(source) === 0) return;
      if (watch === undefined) watches.set(link, { source, failures: 0, retryAt: 0 });
      else watch.source = source;
    },
    sourceOf(peer) {
      const link = links.get(peer);
      return link && watches.get(link)?.source;
    },
    hintOf: (link) => theirHints.get(link),
    receive(link, { host, hint }) {
      theirHints.set(link, hint && parseAddress(hint) ? hint : undefined);
      if (host === null || isIP(host) === 0 || host.includes('%')) received.delete(link);
      else received.set(link, host);
      machine.pathsChanged?.();
    },
    forget(isLost) {
      for (const link of links.values()) {
        const host = received.get(link);
        if (host !== undefined && isLost(host)) received.delete(link);
      }
    },
    all: () =>
      [...links.values()].flatMap((link) => {
        const host = received.get(link);
        // All members would follow a limited member's word to an address of its choice.
        return host === undefined || isLimited(views, link.peer)
          ? []
          : [{ host, isCurrent: link.state === 'active' }];
      }),
    tick() {
      for (const link of links.values()) {
        const watch = watches.get(link);
        if (watch !== undefined && !watch.isTrying && link.state === 'active') review(link, watch);
        if (link.state === 'active') tellHint(link);
        // The traffic to such a peer follows gossip (dataEndpointsOf).
        const hasTwo = views.peers.get(link.peer)?.inside_address !== undefined;
        // So does the interface that leads to a limited peer.
        const follows = hasTwo || isLimited(views, link.peer);
        if (!follows || dialed.get(link) === link.lastEndpoint) continue;
        dialed.set(link, link.lastEndpoint);
        machine.pathsChanged?.();
      }
    },
  };
}
