export const reachText = (reach: readonly string[]): string => `reaches ${reach.join(', ') || 'no network'}`;

/** The services of a site need no reach, which bounds only those that the gateway creates itself. */
export const limitsText = (reach: readonly string[], isGateway: boolean): string =>
  isGateway
    ? `limited, gateway of its site${reach.length === 0 ? '' : `; its own services may reach ${reach.join(', ')}`}`
    : `limited, ${reachText(reach)}`;

/** `limited, reaches 10.2.0.0/16; 3 refused events`. */
export function roleText(of: {
  readonly reach?: readonly string[] | null;
  readonly site_id?: string;
  readonly refused_events?: number;
}): string {
  const { reach, site_id, refused_events: count = 0 } = of;
  const role = reach ? limitsText(reach, site_id !== undefined) : 'full';
  return count === 0 ? role : `${role}; ${count} refused ${count === 1 ? 'event' : 'events'}`;
}
