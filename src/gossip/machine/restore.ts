import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import { REPLACES_LOG } from '../../../events/log/lost-events.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerView } from '../../../projections/views.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { MachineDeps } from './core.ts';
import { type Link, partners } from './links.ts';

export const GIVE_UP = "if they are gone for good, run 'arctic cluster resume'";
/** Set while a host without `log.restored` catches up. */
const REVERTED_KEY = 'gossip.reverted';

const PAST: Readonly<Record<string, string>> = {
  'log.restored': 'was restored from a backup',
  'log.rewound': 'was rewound',
};

export const resumed = (local: PeerId, member: PeerId | null): AnyNewEvent => ({
  type: 'log.resumed',
  entity: local,
  data: { caught_up_with: member },
});

/** Peers named in a refusal: every site of a large star, within the 2,000 characters of a recorded condition. */
const MAX_NAMED_LENGTH = 1_200;

export function listNames(names: readonly string[]): string {
  const named: string[] = [];
  for (const name of names) {
    if (named.join(', ').length >= MAX_NAMED_LENGTH) break;
    named.push(name);
  }
  return named.join(', ') + (names.length > named.length ? ` and ${names.length - named.length} more` : '');
}

/**
 * The time between a return to an older state and `log.resumed`. Only members can tell which events the host has signed since,
 * and any one of them may hold too few: it was offline, or it was stolen and hides its removal. So the host hears them all.
 * The state is stored, and survives restarts.
 *
 * @param dialIn ms within which a member that this host has forgotten dials it
 */
export function createRestore(machine: MachineDeps, links: ReadonlyMap<PeerId, Link>, dialIn: number) {
  const { clock, identity, log, views } = machine;
  /** The event that began the wait. */
  let began: string | undefined;
  let isReverted = Boolean(log.meta.get(REVERTED_KEY));
  function follow(events: readonly AnyEvent[]): void {
    for (const { type } of events) {
      if (REPLACES_LOG.includes(type)) began = type;
      else if (type === 'log.resumed') began = undefined;
    }
  }
  follow(log.read({ types: [...REPLACES_LOG, 'log.resumed'] }));
  const isPending = (): boolean => began !== undefined || isReverted;

  function setReverted(value: boolean): void {
    isReverted = value;
    try {
      log.meta.set(REVERTED_KEY, value ? '1' : '');
    } catch (error) {
      machine.report('warn', 'could not store that this host catches up', { reason: String(error) });
    }
  }

  /** The member was compared in this run, and holds no event of this host that is still to come. */
  const hasAnswered = (link: Link | undefined, own: number): boolean =>
    link !== undefined && (link.partsAt !== undefined || (link.compared && link.heldOfOurs <= own));

  /** A full member answers for the members that only it reaches. */
  const isHeard = ({ id }: PeerView, own: number): boolean =>
    hasAnswered(links.get(id), own) ||
    (links.get(id)?.through ?? []).some(
      (third) => !isLimited(views, third) && hasAnswered(links.get(third), own),
    );

  return {
    appended(events: readonly AnyEvent[]): void {
      follow(events);
      if (isReverted && events.some(({ type }) => type === 'log.resumed')) setReverted(false);
    },
    /** A peer has returned events of this host that nothing here knew of. */
    reverted(): void {
      if (!isPending()) setReverted(true);
    },
    comparedWith: (): PeerId | undefined => partners(machine).find(({ id }) => links.get(id)?.compared)?.id,
    isPending,
    /** `own`: the events of this host in its log. `startedAt`: monotonic ms. */
    holdReason(own: number, startedAt: number): string | undefined {
      if (!isPending()) return undefined;
      const what = `this host ${PAST[began ?? ''] ?? 'went back to an older state'}, and other members may have events that this host has lost`;
      const all = partners(machine);
      const full = all.filter(({ id }) => !isLimited(views, id));
      if (all.length === 0)
        return (
          `${what}; this host knows no member yet, and waits for one to connect. If no member can connect to this host, run ` +
          `'arctic peers add HOST:PORT' with the address of a member; ${GIVE_UP}`
        );
      // Branches do not reach each other, and the events of a limited host travel through full members.
      const silent = (isLimited(views, identity.peerId) ? full : all).filter((one) => !isHeard(one, own));
      if (silent.length > 0)
        return (
          `${what}; no response from ${listNames(silent.map(({ name }) => name))}. ` +
          `Members reconnect automatically, and 'arctic peers add HOST:PORT' finds one that has moved; ${GIVE_UP}`
        );
      const left = full.length > 0 ? 0 : Math.ceil((startedAt + dialIn - clock.monotonic()) / 1_000);
      return left > 0
        ? `${what}; it waits ${left} s more, in case a member that is missing from its log connects`
        : undefined;
    },
  };
}
