export const reachText = (reach: readonly string[]): string => `reaches ${reach.join(', ') || 'no network'}`;

/** `limited, reaches 10.2.0.0/16; 3 refused events`. An agent before v1.7 states no role. */
export function roleText(of: {
  readonly reach?: readonly string[] | null;
  readonly refused_events?: number;
}): string {
  const { reach, refused_events: count = 0 } = of;
  const role = reach ? `limited, ${reachText(reach)}` : 'full';
  return count === 0 ? role : `${role}; ${count} refused ${count === 1 ? 'event' : 'events'}`;
}
