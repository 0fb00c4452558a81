/** The state of a member: the contact with it, and its uplinks. Pure. */
import type { Static } from 'typebox';
import type { UplinkHealth as UplinkSchema } from '../schemas/paths.ts';

type UplinkHealth = Static<typeof UplinkSchema>;
type Contact = 'active' | 'pending' | 'unreachable' | 'unknown';

const STATES = { pending: 'degraded', unreachable: 'down', unknown: 'unknown' } as const;

const isIll = ({ state, standby }: UplinkHealth): boolean =>
  state === 'down' || (standby && state === 'carrying');

export function describeMember(contact: Contact, why: string | null, all: readonly UplinkHealth[]) {
  const uplinks = [...all];
  if (contact !== 'active') {
    const reason = contact === 'unreachable' ? `unreachable${why === null ? '' : ` (${why})`}` : why;
    return {
      contact,
      uplinks,
      reason,
      state: STATES[contact],
      text: contact === 'unreachable' ? 'down' : contact,
    };
  }
  const ill = uplinks.filter(isIll);
  const [first, inUse] = [ill[0], ill.find(({ state }) => state === 'carrying')];
  if (first === undefined) return { contact, uplinks, reason: null, state: 'up', text: 'up' } as const;
  const reason = ill
    .map(
      ({ name, standby, state }) =>
        `${standby ? 'standby' : 'uplink'} ${name} is ${state === 'down' ? state : 'in use'}`,
    )
    .join('; ');
  return {
    contact,
    uplinks,
    reason,
    state: 'degraded',
    text: inUse ? `on ${inUse.name}` : `${first.name} down`,
  } as const;
}
