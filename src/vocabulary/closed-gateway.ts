/** A gateway whose agent runs may still pass no client: it has lost its LAN, or its firewall is closed. Its conditions say which way. */

/** From the site's clients to other sites, from those to the site's servers, and through a hub. */
export const DIRECTIONS = ['outward', 'inward', 'transit'] as const;
export type Direction = (typeof DIRECTIONS)[number];

interface Reported {
  readonly code: string;
  readonly severity: string;
  readonly subject?: string | null | undefined;
}

/** The subject of an agent's `host-firewall-obstructs`. A recorded condition has no other field for it. */
export const subjectFor = (closed: readonly Direction[]): string => closed.join(' ');

export function closedDirections({ code, severity, subject }: Reported): readonly Direction[] {
  if (code === 'site-lan-unreachable') return severity === 'critical' ? ['outward', 'inward'] : [];
  return code === 'host-firewall-obstructs'
    ? DIRECTIONS.filter((one) => subject?.split(' ').includes(one))
    : [];
}

/** A gateway that is closed in one direction only still serves its site. */
export const cutsOffSite = (condition: Reported): boolean =>
  condition.severity === 'critical' && closedDirections(condition).length > 0;
