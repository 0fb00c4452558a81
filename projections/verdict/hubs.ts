/** Joins the answers of an entry and its hubs: a fault at a hub counts while the entry sent the traffic there. Pure. */
import { type Cause, isPartial, type Period } from '../../src/vocabulary/time/period.ts';
import type { Verdict } from '../../src/vocabulary/verdict.ts';
import { spanIndex } from './span-index.ts';
import type { Transit } from './transit.ts';
import { faultOfPeriod, withFaults } from './verdict.ts';

/** A time in which the entry sent the traffic of a service to the same exits. */
export interface ExitUse {
  readonly service_id: string;
  readonly tcp: string;
  /** Null while no tunnel worked. */
  readonly tunnel: string | null;
  readonly from: string;
  readonly until: string | null;
}

/** A period of a hub, as one of the service that brings the traffic there through this exit. */
export interface HubPeriod {
  readonly exit_id: string;
  readonly period: Period & { readonly service: string };
}

/** The hub's agent ran, and handled the traffic by the `on_failure` of its own service. */
const RUNNING: ReadonlySet<Cause> = new Set(['exit_down', 'tunnel_blocked', 'standby_only', 'exit_removed']);

/** The period of a hub's own service, as one of the service that brings the traffic there. Undefined if it does not concern that. */
export function passedBack(
  period: Period,
  service_id: string,
  hub: NonNullable<Period['hub']>,
): Period | undefined {
  const { counted, cause, traffic } = period;
  if (cause === 'local_network') return { ...period, service_id, hub: { ...hub, is_whole: false } };
  // The hub counts the traffic of all clients together, and its notes concern connections that began at the hub or beyond it.
  if (counted)
    return isPartial(period) ? undefined : { ...period, service_id, hub: { ...hub, is_whole: false } };
  return { ...period, service_id, hub, traffic: RUNNING.has(cause) ? traffic : 'unknown' };
}

const later = (a: string, b: string): string => (a > b ? a : b);
const earlier = (a: string | null, b: string | null): string | null =>
  a === null || (b !== null && b < a) ? b : a;

/** The parts of a hub's period in which the entry used the exit that leads there. */
export function whileUsed<One extends Period>(
  period: One,
  exit: string,
  uses: readonly ExitUse[],
): readonly One[] {
  return uses.flatMap((use) => {
    const [from, until] = [later(period.from, use.from), earlier(period.until, use.until)];
    const [hasTcp, hasTunnel] = [
      use.tcp === exit && period.protocols === 'all',
      use.tunnel === exit && !period.tcp_only,
    ];
    if (use.service_id !== period.service_id || (until !== null && until <= from) || !(hasTcp || hasTunnel))
      return [];
    // The tunnel may use another exit, which does not have this fault.
    const isSplit = hasTcp && use.tunnel !== exit && use.tunnel !== null;
    const hub = period.hub && { ...period.hub, is_whole: period.hub.is_whole && !isSplit };
    return { ...period, protocols: hasTcp ? 'all' : 'non_tcp', ...(hub && { hub }), from, until };
  });
}

/** The reply of `GET /v1/hubs`. */
export interface HubsReply<One extends Period = HubPeriod['period']> {
  readonly transits: readonly (Transit & Readonly<Record<'service' | 'hub' | 'onward_service', string>>)[];
  readonly uses: readonly ExitUse[];
  readonly periods: readonly { readonly exit_id: string; readonly period: One }[];
}

export const wasUsed = (uses: readonly ExitUse[], exit: string, service?: string): boolean =>
  uses.some(
    ({ service_id, tcp, tunnel }) => (service ?? service_id) === service_id && [tcp, tunnel].includes(exit),
  );

/** The transits of the traffic that this entry sent. */
export const transitsUsed = ({ transits, uses }: HubsReply<Period>) =>
  transits.filter(({ exit_id, service_id }) => wasUsed(uses, exit_id, service_id));

/** The times within the range in which the entry sent traffic to a hub that gave no reply. `errorOf` is null for any other hub. */
export const atSilentHubs = (
  entry: HubsReply<Period>,
  errorOf: (hub: string) => string | null,
  range: Pick<Period, 'from' | 'until'>,
) =>
  transitsUsed(entry).flatMap(
    ({ service_id, service, exit_id, hub_id, hub, onward_service, on_failure, is_whole }) => {
      const detail = errorOf(hub_id);
      const period = {
        ...{ service_id, service, entry: hub, detail, on_failure, ...range },
        ...({ traffic: 'unknown', protocols: 'all', cause: 'hub_silent' } as const),
        hub: { name: hub, service: onward_service, is_whole },
      };
      return detail === null ? [] : whileUsed(period, exit_id, entry.uses);
    },
  );

/** Gives the faults of these hubs that concern an entry with the given uses. */
export function faultsAtHubs<One extends Period>(hubs: readonly Pick<HubsReply<One>, 'periods'>[]) {
  const all = hubs.flatMap(({ periods }) => periods).map((one, order) => ({ ...one, order }));
  const byService = Map.groupBy(all, ({ period }) => period.service_id);
  return (uses: readonly ExitUse[]): readonly One[] =>
    [...Map.groupBy(uses, ({ service_id }) => service_id)]
      .flatMap(([service, own]) => {
        const index = spanIndex(own);
        return (byService.get(service) ?? []).map(({ exit_id, period, order }) => ({
          order,
          parts: whileUsed(period, exit_id, index.near(period)),
        }));
      })
      .sort((a, b) => a.order - b.order)
      .flatMap(({ parts }) => parts);
}

export const atHubs = <One extends Period>(
  hubs: readonly Pick<HubsReply<One>, 'periods'>[],
  uses: readonly ExitUse[],
): readonly One[] => faultsAtHubs(hubs)(uses);

/** Adds the faults that hubs had at one moment to the verdict of the entry. */
export const throughHubs = (
  verdict: Verdict,
  service: string,
  { periods, unknown }: Readonly<Record<'periods' | 'unknown', readonly Period[]>>,
): Verdict =>
  withFaults(verdict, [
    ...periods.filter(({ service_id }) => service_id === service).map(faultOfPeriod),
    ...unknown
      .filter(({ service_id }) => service_id === service)
      .map((one) => ({ ...faultOfPeriod(one), since: null })),
  ]);
