/**
 * Hints are addresses of a peer that only this host knows: from its operator, or from its join. The handshake proves who answers,
 * so any member may take one, and a wrong one costs only a dial. They are stored, so they outlive a restart.
 */
import type { AnyEvent } from '../../../events/envelope.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerView } from '../../../projections/views.ts';
import { authorityOf } from '../../vocabulary/net/endpoint.ts';
import type { MachineDeps } from './core.ts';
import { type Hints, type Link, NO_HINTS } from './links.ts';

/** The one that works, and the operator's last two tries. */
const MAX_HINTS = 3;

const keyOf = ({ peer }: Link): string => `gossip.hints.${peer}`;

export function createHints({ identity, log, views, report, pathsChanged }: MachineDeps) {
  function set(link: Link, hints: Hints): void {
    const [before, text] = [link.hints, JSON.stringify(hints)];
    if (text === JSON.stringify(before)) return;
    link.hints = hints;
    try {
      log.meta.set(keyOf(link), text);
    } catch (error) {
      report('warn', "could not store a hint for a peer's address", {
        peer: link.peer,
        reason: String(error),
      });
    }
    if (hints.proved !== before.proved) pathsChanged?.();
  }

  /** Call it after `link.lastEndpoint` has answered. The newest hint replaces the others once it is proved. */
  function answered(link: Link): void {
    const { addresses } = link.hints;
    if (addresses.length === 0 || link.lastEndpoint === undefined) return;
    const proved = addresses.find((one) => one === authorityOf(link.lastEndpoint ?? ''));
    set(link, { addresses: proved !== undefined && proved === addresses[0] ? [proved] : addresses, proved });
  }

  function add(link: Link, address: string): void {
    const { addresses, proved } = link.hints;
    set(link, {
      addresses: [...new Set([address, proved ?? [], addresses].flat())].slice(0, MAX_HINTS),
      proved,
    });
    answered(link);
  }

  /** The address that a limited host has joined through, if the log has never listed it. The host's own record of it does not count. */
  function joinedAt({ id }: PeerView): string | undefined {
    if (!isLimited(views, identity.peerId)) return undefined;
    const all = log.read({ entity: id, types: ['peer.registered', 'peer.admitted', 'peer.updated'] });
    const addressIn = ({ data }: AnyEvent) => ('address' in data ? String(data.address) : undefined);
    const { ignores } = views.roles();
    const own = all.findLast((event) => event.origin === identity.peerId && ignores(event));
    const address = own && addressIn(own);
    return all.some((event) => !ignores(event) && addressIn(event) === address) ? undefined : address;
  }

  return {
    add,
    answered,
    load(link: Link): void {
      const stored = log.meta.get(keyOf(link));
      link.hints = stored ? JSON.parse(stored) : NO_HINTS;
    },
    /** Call it when the peer's record is first read, and when it has changed. `before` is the address that it had then. */
    follow(link: Link, view: PeerView, before: string | undefined): void {
      // The log had caught up with that hint, and is now ahead of it.
      const isCurrent = (one: string | undefined) => one !== before || one === view.address;
      const { addresses, proved } = link.hints;
      if (!addresses.every(isCurrent))
        set(link, { addresses: addresses.filter(isCurrent), proved: isCurrent(proved) ? proved : undefined });
      const joined = log.meta.get(keyOf(link)) === undefined && joinedAt(view);
      if (joined) add(link, joined);
    },
  };
}
