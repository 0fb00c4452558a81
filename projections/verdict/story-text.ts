/** The sentences of an incident of the cluster. */
import { problemOf } from '../../src/vocabulary/problems.ts';
import { lengthText } from '../../src/vocabulary/time/period.ts';
import { worstFirst } from './incidents.ts';
import type { AffectedService, ClusterIncident } from './story.ts';

/** `a, b and c`, or `a, b and 5 more`. */
export function listText(names: readonly string[], max = 3): string {
  const shown = names.length > max ? [...names.slice(0, max - 1), `${names.length - max + 1} more`] : names;
  return shown.length < 2 ? shown.join() : `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}`;
}

/** The worst first. Within a severity, those that affect traffic precede the warnings about settings. */
export const inOrder = (incidents: readonly ClusterIncident[]): readonly ClusterIncident[] =>
  worstFirst(incidents.toSorted((a, b) => Number(b.services.length > 0) - Number(a.services.length > 0)));

/**
 * The services worth naming. An incident that names a lost site says all about the services between the sites, and so does one
 * that affects only a part of their traffic. Unencrypted traffic is always named.
 */
export function namedServices<One extends Told['services'][number]>(
  cause: string,
  services: readonly One[],
): readonly One[] {
  const isOfSite = ['outage', 'removal', 'uplink'].includes(problemOf(cause).fault ?? '');
  return services.filter(
    (one) => !one.is_site_service || one.traffic === 'direct' || !(isOfSite || one.partial),
  );
}

/** `hq is down since 15:15: agent crashed; 4 services are affected`. `timeText` formats an ISO time. */
export function headlineOf(incident: ClusterIncident, timeText: (time: string) => string): string {
  const { summary, detail, from, until, services } = incident;
  const span =
    from === null
      ? ''
      : until === null
        ? ` since ${timeText(from)}`
        : ` from ${timeText(from)} to ${timeText(until)}`;
  const [is, are] = until === null ? ['is', 'are'] : ['was', 'were'];
  const count = services.length === 1 ? `1 service ${is}` : `${services.length} services ${are}`;
  return `${summary}${span}${detail === null ? '' : `: ${detail}`}${services.length === 0 ? '' : `; ${count} affected`}`;
}

const FATES: Readonly<Record<AffectedService['traffic'], string>> = {
  direct: 'bypassed (NOT encrypted)',
  refused: 'rejected',
  failed: 'failing',
  unknown: 'unknown',
  fallback: 'on a fallback exit',
};

export const fateOf = ({ traffic, partial, inferred }: AffectedService, words = FATES): string =>
  `${inferred && traffic !== 'unknown' ? 'probably ' : ''}${partial ? 'partly ' : ''}${words[traffic] ?? traffic}`;

/** One line for each fate, the gravest first: `probably rejected: pay and stock`. */
export const fateLines = (
  { services }: Pick<ClusterIncident, 'services'>,
  maxNames: number,
  words = FATES,
): readonly string[] =>
  [...Map.groupBy(services, (one) => fateOf(one, words))].map(
    ([fate, all]) =>
      `${fate}: ${listText(
        all.map(({ name }) => name),
        maxNames,
      )}`,
  );

/** The part of an entry of the timeline that these words need. */
interface Told {
  readonly kind: string;
  readonly cause: string;
  readonly time: string;
  readonly began_by?: string;
  readonly until: string | null;
  readonly services: readonly (Omit<AffectedService, 'traffic'> & {
    readonly traffic: AffectedService['traffic'] | null;
  })[];
}

/** `NOT encrypted: web; rejected: pay and stock`. */
export const briefFates = ({ cause, services }: Told, maxNames: number): string =>
  fateLines(
    {
      services: namedServices(cause, services).flatMap(({ traffic, ...one }) =>
        traffic === null ? [] : { ...one, traffic },
      ),
    },
    maxNames,
    { ...FATES, direct: 'NOT encrypted' },
  ).join('; ');

/** `43 s`, `40 s to 55 s` or `ongoing`. For drift it may be `repaired`. Undefined for a change and its lasting effect. */
export function lengthOf({ kind, time, began_by, until }: Told): string | undefined {
  if (kind === 'change' || kind === 'plaintext') return undefined;
  if (until === null) return 'ongoing';
  const ms = Date.parse(until) - Date.parse(time);
  if (began_by) return `${lengthText(Date.parse(until) - Date.parse(began_by))} to ${lengthText(ms)}`;
  if (kind !== 'repair') return lengthText(ms);
  return ms < 2_000 ? 'repaired' : `repaired after ${lengthText(ms)}`;
}
