/**
 * Lets two branches meet although neither can dial the other. The hub passes their offers on, with the addresses at which it sees
 * them. Their handshake crosses the hub in a spliced connection, and proves the keys from end to end.
 */
import { areBranches } from '../../../projections/sites/direct.ts';
import { isHub } from '../../../projections/sites/layout.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { splicedEndpoint } from '../held/endpoint.ts';
import type { Offer, Request } from '../messages.ts';
import { HANDSHAKE_TIMEOUT } from '../parameters.ts';
import type { CallResult, Channel } from './channel.ts';
import type { MachineDeps } from './core.ts';
import { initiate } from './handshake.ts';
import type { Link } from './links.ts';
import type { Membership } from './membership.ts';
import type { Ways } from './ways.ts';

type Message = Extract<Request, { kind: 'introduce' | 'introduced' }>;

/** Nothing reports a failure. The path does not come up then, and its meeting is repeated. */
export interface Introductions {
  offer(peer: PeerId, hub: PeerId, offer: Offer): void;
  /** Agrees on a new session, unless gossip keeps one over a way of its own. */
  shakeHands(peer: PeerId, hub: PeerId): void;
  receive(from: Link, message: Message): void;
}

interface IntroductionsDeps {
  readonly machine: MachineDeps;
  readonly channel: Pick<Channel, 'call'>;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly membership: Pick<Membership, 'linkOf' | 'establish'>;
  readonly ways: Pick<Ways, 'isOpen'>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
}

/** Each request also waits for the splice. */
const SPLICED_TIMEOUT = 2 * HANDSHAKE_TIMEOUT;

export function createIntroductions(deps: IntroductionsDeps): Introductions {
  const { machine, links, membership } = deps;
  const { views, identity } = machine;
  const isAtHub = (peer: PeerId): boolean => isHub(views.sites().layout, views.peers.get(peer)?.site_id);

  const meet = (peer: PeerId): Link => Object.assign(membership.linkOf(peer), { isMet: true });

  function send(to: PeerId, message: Message): void {
    const link = links.get(to);
    if (link !== undefined) deps.call(link, message, () => {});
  }

  function passOn(from: PeerId, to: PeerId, offer: Offer): void {
    const [seen, own] = [from, to].map((peer) => machine.meetings?.()?.seen(peer));
    const introduction = { peer: from, offer, ...(seen && { seen }), ...(own && { own_ip: own.ip }) };
    // The standby may be both the introducer and an end.
    if (to === identity.peerId) machine.meetings?.()?.introduced(introduction, to);
    else send(to, { kind: 'introduced', ...introduction });
  }

  return {
    offer(peer, hub, offer) {
      if (hub === identity.peerId) passOn(hub, peer, offer);
      else send(hub, { kind: 'introduce', peer, offer });
    },
    shakeHands(peer, hub) {
      if (!areBranches(views, identity.peerId, peer)) return;
      const link = meet(peer);
      if (link.idleSince === undefined && deps.ways.isOpen(link)) return;
      const endpoints = [splicedEndpoint(peer, hub)];
      initiate(
        { endpoints, intent: 'member', expected: peer, timeoutMs: SPLICED_TIMEOUT },
        machine,
        (result) => {
          if (!result.ok || links.get(peer) !== link) return;
          membership.establish(result.agreement);
          // The other end uses a session only once it has received a message under it.
          deps.channel.call(peer, endpoints, { kind: 'offer', vector: [] }, SPLICED_TIMEOUT, () => {});
        },
      );
    },
    receive({ peer: from }, { kind, ...message }) {
      const peer = message.peer as PeerId;
      if (kind === 'introduced') {
        if (!isAtHub(from) || !areBranches(views, identity.peerId, peer)) return;
        meet(peer);
        machine.meetings?.()?.introduced(message, from);
      } else if (isAtHub(identity.peerId) && areBranches(views, from, peer))
        passOn(from, peer, message.offer);
    },
  };
}
