import type { PeerId } from '../../../events/brand.ts';
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import type { MachineDeps } from './core.ts';
import { type Link, partners } from './links.ts';

export const GIVE_UP = "if no member is left, run 'arctic cluster resume'";
/** Peers named in a refusal; the others follow once one answers. */
export const MOST_NAMED = 3;

export const resumed = (local: PeerId, member: PeerId | null): AnyNewEvent => ({
  type: 'log.resumed',
  entity: local,
  data: { caught_up_with: member },
});

/**
 * The time between `log.restored` and `log.resumed`. A new machine has no history mark, so only a member can tell which events
 * the host signed after its backup. The state is in the log and survives restarts.
 */
export function createRestore(machine: MachineDeps, links: ReadonlyMap<PeerId, Link>) {
  let pending = false;
  const appended = (events: readonly AnyEvent[]): void => {
    for (const { type } of events)
      if (type === 'log.restored' || type === 'log.resumed') pending = type === 'log.restored';
  };
  appended(machine.log.read({ types: ['log.restored', 'log.resumed'] }));

  /** A member whose log was compared with ours in this run. */
  const comparedWith = (): PeerId | undefined =>
    partners(machine).find(({ id }) => links.get(id)?.compared)?.id;

  return {
    appended,
    comparedWith,
    isPending: (): boolean => pending,
    holdReason(): string | undefined {
      if (!pending || comparedWith() !== undefined) return undefined;
      const names = partners(machine)
        .map(({ name }) => name)
        .slice(0, MOST_NAMED);
      const waiting = names.length === 0 ? 'the backup names none' : `no answer from ${names.join(', ')}`;
      return (
        `this host was restored from a backup and must first fetch its newer events from a member (${waiting}); ` +
        `to reach a member that joined or moved later, run 'arctic peers add HOST:PORT'; ${GIVE_UP}`
      );
    },
  };
}
