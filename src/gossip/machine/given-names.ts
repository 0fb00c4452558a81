/**
 * A limited member has the name that its admission gave it. Its own registration can have a later date, and then wins the field on
 * members of every version. So a full member states the name again.
 */
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import { compareStamps } from '../../../projections/folds/stamp.ts';
import { limitedMembers } from '../../../projections/roles.ts';
import type { MachineDeps } from './core.ts';

const NAMING = ['peer.registered', 'peer.admitted', 'peer.updated'];

export const mayTakeName = ({ views }: Pick<MachineDeps, 'views'>, event: AnyEvent): boolean =>
  (event.type === 'peer.registered' || event.type === 'peer.limited') && !views.roles().ignores(event);

export function givenNames({ log, views }: Pick<MachineDeps, 'log' | 'views'>): readonly AnyNewEvent[] {
  const limited = limitedMembers(views);
  const byPeer = Map.groupBy(limited.length > 0 ? log.read({ types: NAMING }) : [], ({ entity }) => entity);
  return limited.flatMap(({ id, name }): AnyNewEvent[] => {
    const namings = (byPeer.get(id) ?? [])
      .filter((event) => !views.roles().ignores(event))
      .sort(compareStamps)
      .flatMap(({ type, data }) =>
        'name' in data && typeof data.name === 'string' ? { type, name: data.name } : [],
      );
    const given = namings.findLast(({ type }) => type !== 'peer.registered')?.name ?? name;
    const isTaken = given !== name && namings.at(-1)?.type === 'peer.registered';
    return isTaken ? [{ type: 'peer.updated', entity: id, data: { name: given } }] : [];
  });
}
