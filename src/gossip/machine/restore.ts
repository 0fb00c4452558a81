import type { PeerId } from '../../../events/brand.ts';
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerView } from '../../../projections/views.ts';
import type { MachineDeps } from './core.ts';
import { type Link, partners } from './links.ts';

export const GIVE_UP = "if they are gone for good, run 'arctic cluster resume'";
/** Peers named in a refusal; the others follow once one answers. */
export const MAX_NAMED = 10;
/** Set while a host without `log.restored` catches up. */
const REVERTED_KEY = 'gossip.reverted';

export const resumed = (local: PeerId, member: PeerId | null): AnyNewEvent => ({
  type: 'log.resumed',
  entity: local,
  data: { caught_up_with: member },
});

export const listNames = (names: readonly string[]): string =>
  names.slice(0, MAX_NAMED).join(', ') +
  (names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : '');

/**
 * The time between a return to an older state and `log.resumed`. Only members can tell which events the host has signed since,
 * and any one of them may hold too few: it was offline, or it was stolen and hides its removal. So the host hears them all.
 * The state is stored, and survives restarts.
 *
 * @param dialIn ms within which a member that this host has forgotten dials it
 */
export function createRestore(machine: MachineDeps, links: ReadonlyMap<PeerId, Link>, dialIn: number) {
  const { clock, identity, log, views } = machine;
  let isRestored = false;
  let isReverted = Boolean(log.meta.get(REVERTED_KEY));
  const isRestore = (events: readonly AnyEvent[]): boolean =>
    events.reduce((is, { type }) => type === 'log.restored' || (is && type !== 'log.resumed'), isRestored);
  isRestored = isRestore(log.read({ types: ['log.restored', 'log.resumed'] }));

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
      isRestored = isRestore(events);
      if (isReverted && events.some(({ type }) => type === 'log.resumed')) setReverted(false);
    },
    /** A peer has returned events of this host that nothing here knew of. */
    reverted(): void {
      if (!isRestored && !isReverted) setReverted(true);
    },
    comparedWith: (): PeerId | undefined => partners(machine).find(({ id }) => links.get(id)?.compared)?.id,
    isPending: (): boolean => isRestored || isReverted,
    /** `own`: the events of this host in its log. `startedAt`: monotonic ms. */
    holdReason(own: number, startedAt: number): string | undefined {
      if (!isRestored && !isReverted) return undefined;
      const what = `this host ${isRestored ? 'was restored from a backup' : 'went back to an older state'}, and members may hold newer events of it`;
      const all = partners(machine);
      const full = all.filter(({ id }) => !isLimited(views, id));
      if (all.length === 0)
        return (
          `${what}; it knows no member yet, and waits for one to dial in. If no member can dial this host, run ` +
          `'arctic peers add HOST:PORT' with the address of one; ${GIVE_UP}`
        );
      // Branches do not reach each other, and the events of a limited host travel through full members.
      const silent = (isLimited(views, identity.peerId) ? full : all).filter((one) => !isHeard(one, own));
      if (silent.length > 0)
        return (
          `${what}; no answer from ${listNames(silent.map(({ name }) => name))}. ` +
          `Members dial in by themselves, and 'arctic peers add HOST:PORT' finds one that has moved; ${GIVE_UP}`
        );
      const left = full.length > 0 ? 0 : Math.ceil((startedAt + dialIn - clock.monotonic()) / 1_000);
      return left > 0
        ? `${what}; it waits ${left} s more for members that it has forgotten to dial in`
        : undefined;
    },
  };
}
