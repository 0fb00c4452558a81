/** One host's part of the question what happened to traffic at hubs: as an entry its exits, as a hub the periods of its own services. */

import type { NameOf } from '../../events/text/describe.ts';
import { forEachOf, inSlices, mapping, type Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import type { Period } from '../../src/vocabulary/time/period.ts';
import { namedExits } from '../desired/relevant.ts';
import { type ExitUse, passedBack } from '../verdict/hubs.ts';
import { withSitesOf } from '../verdict/onward-sites.ts';
import { type Transit, type TransitQuestion, transitsOf } from '../verdict/transit.ts';
import type { ServiceView, Views } from '../views.ts';
import { pointOf } from './episodes.ts';
import { namedPeriod } from './history-periods.ts';
import { networksAt, sameNetworksUntil } from './host-networks.ts';
import { type EventSource, foldAt, type Past } from './past.ts';
import { exitUses, type PeriodLog, periodsOf } from './periods.ts';

export interface HubQuestion extends Pick<TransitQuestion, 'traffic' | 'local'> {
  readonly since: Moment | undefined;
  readonly until: Moment;
  readonly wants: (service: ServiceView) => boolean;
  /** The uses and the periods of all services in the range, if the caller has read them already. */
  readonly known?: { readonly uses: readonly ExitUse[]; readonly periods: readonly Period[] } | undefined;
}

export interface HubSource {
  readonly log: PeriodLog;
  readonly history: EventSource;
  /** At the end of the log. */
  readonly views: Views;
  readonly nameOf: NameOf;
}

/** The newest so many periods of a hub are examined, as many as a history lists at most. */
const MAX_PERIODS = 10_000;

function ofServices<One extends Pick<Period, 'service_id'>>(
  all: readonly One[],
  services: readonly string[] | undefined,
): readonly One[] {
  const ids = new Set(services);
  return services === undefined ? all : all.filter(({ service_id }) => ids.has(service_id));
}

export async function hubPeriods({ log, history, views, nameOf }: HubSource, question: HubQuestion) {
  const { since, until, wants, known } = question;
  const work = <T>(steps: Work<T>) => inSlices(steps, history.signal);
  const name = (id: string): string => nameOf(id) ?? id;
  const transitsIn = (state: Views, networks = question.local.networks, only = wants) =>
    work(
      transitsOf(state, {
        ...question,
        local: { ...question.local, networks },
        services: state.services.list().filter(only),
      }),
    );

  /**
   * The transits at each of these positions. One fold passes them in order.
   * @param onwardAt the only onward services that matter at each position
   */
  async function transitsAt(
    positions: readonly Position[],
    onwardAt?: ReadonlyMap<Position, readonly string[]>,
  ) {
    const found = new Map<Position, readonly Transit[]>();
    const sorted = [...new Set(positions)].sort((a, b) => a - b);
    let past: Past | undefined;
    let last = { key: '', transits: [] as readonly Transit[] };
    /** Neither the state nor the host's networks change up to this position. */
    let sameUntil = -1;
    for (const position of sorted) {
      if (position >= log.head) last = { key: '', transits: await transitsIn(views, networksAt(log)) };
      else if (position > sameUntil) {
        past = await foldAt(history, { position }, { from: past });
        const networks = networksAt(log, { position });
        const [[change] = []] = log.pages({ stream: 'config', after: position, limit: 1 });
        const unchanged = (change ? change.position - 1 : log.head) as Position;
        sameUntil = sameNetworksUntil(log, position, unchanged, networks !== undefined);
        const alike = sorted.filter((one) => one === position || (one > position && one <= sameUntil));
        const onward = onwardAt && new Set(alike.flatMap((one) => onwardAt.get(one) ?? []));
        const key = JSON.stringify([past.events, networks, onward && [...onward]]);
        if (key !== last.key)
          last = {
            key,
            transits: await transitsIn(onward ? withSitesOf(past.fold, onward) : past.fold, networks),
          };
      }
      found.set(position, last.transits);
    }
    return found;
  }

  const end = pointOf(log, until, 'last').position;
  const start = since ? pointOf(log, since, 'first').position : (0 as Position);
  const before = (ms: number) => Math.min(end, Math.max(start, log.positionAt(ms - 1))) as Position;

  /** The last transits of the services that were deleted in the range. Such a service may have existed at neither end. */
  async function transitsOfDeleted() {
    const deleted = new Map<Position, Set<string>>();
    await work(
      forEachOf(log.pages({ types: ['service.deleted'], after: start, until: end }), (page) => {
        for (const { entity, position } of page) {
          const last = Math.min(position - 1, before(log.recordedAt(position) ?? 0)) as Position;
          deleted.set(last, (deleted.get(last) ?? new Set<string>()).add(entity));
        }
      }),
    );
    const found: { readonly position: Position; readonly transit: Transit }[] = [];
    let past: Past | undefined;
    for (const [position, ids] of [...deleted].sort(([a], [b]) => a - b)) {
      past = await foldAt(history, { position }, { from: past });
      // An entry must also learn of a hub that carried its traffic on with a deleted service.
      const matters = (one: ServiceView) =>
        wants(one) && (ids.has(one.id) || one.source_peer_id === log.origin);
      for (const transit of await transitsIn(past.fold, networksAt(log, { position }), matters))
        if (ids.has(transit.service_id) || ids.has(transit.onward_service_id))
          found.push({ position, transit });
    }
    return found;
  }

  const atEnds = await transitsAt(since ? [start, end] : [end]);
  const ofDeleted = start < end ? await transitsOfDeleted() : [];
  const found = [...ofDeleted.map(({ transit }) => transit), ...[...atEnds.values()].flat()];
  const transits = [...new Map(found.map((one) => [JSON.stringify(one), one])).values()];
  const isHere = ({ hub_id }: Transit): boolean => hub_id === log.origin;

  // Between the ends of a range, other services may have carried the traffic on.
  const isRange = start < end;
  const wanted = views.services.list().filter(wants);
  const mayBeHub =
    isRange && (transits.some(isHere) || wanted.some((one) => namedExits(one).includes(log.origin)));
  const services = mayBeHub
    ? undefined
    : [...new Set(transits.filter(isHere).map((one) => one.onward_service_id))];
  const asked = { services, since, until, network: question.traffic?.destination, limit: MAX_PERIODS };
  const periods = known
    ? ofServices(known.periods, services).slice(-MAX_PERIODS)
    : (await work(periodsOf(log, asked))).periods;
  const places = new Map<string | null, Position>([[null, end]]);
  await work(
    forEachOf(
      periods.flatMap(({ from, until }) => [from, until ?? from]),
      (time) => {
        if (!places.has(time)) places.set(time, before(Date.parse(time)));
      },
    ),
  );
  const within = (time: string | null): Position => places.get(time) ?? end;
  const edges = periods.flatMap(({ service_id, from, until }) =>
    [from, until].map((time) => ({ service_id, position: within(time) })),
  );
  const onwardAt = new Map(
    [...Map.groupBy(edges, ({ position }) => position)].map(([at, own]) => [
      at,
      own.map((one) => one.service_id),
    ]),
  );
  const during = isRange
    ? await transitsAt([...onwardAt.keys()], question.traffic ? undefined : onwardAt)
    : atEnds;
  const onward = new Map(
    [...new Set(during.values())].map((all) => [
      all,
      Map.groupBy(all.filter(isHere), (one): string => one.onward_service_id),
    ]),
  );
  const deletedInto = Map.groupBy(
    ofDeleted.filter(({ transit }) => isHere(transit)),
    ({ transit }): string => transit.onward_service_id,
  );
  function passBack(period: Period) {
    const [first, last] = [within(period.from), within(period.until)];
    const between = deletedInto
      .get(period.service_id)
      ?.filter(({ position }) => position > first && position < last);
    const own = [
      ...(between ?? []).map(({ transit }) => transit),
      ...[first, last].flatMap((edge) => onward.get(during.get(edge) ?? [])?.get(period.service_id) ?? []),
    ];
    return [...new Map(own.map((one) => [`${one.service_id} ${one.exit_id}`, one])).values()].flatMap(
      ({ service_id, exit_id, is_whole }) => {
        const back = passedBack(period, service_id, {
          name: name(log.origin),
          service: name(period.service_id),
          service_id: period.service_id,
          is_whole,
        });
        return back ? { exit_id, period: namedPeriod(log, nameOf, back) } : [];
      },
    );
  }

  const entering = [
    ...(isRange ? wanted.map(({ id }) => id) : []),
    ...transits.map(({ service_id }) => service_id),
  ];
  return {
    transits: transits.map((one) => ({
      ...one,
      service: name(one.service_id),
      hub: name(one.hub_id),
      onward_service: name(one.onward_service_id),
    })),
    uses: known
      ? ofServices(known.uses, entering)
      : await work(exitUses(log, { services: [...new Set(entering)], since, until })),
    periods: (await work(mapping(periods, passBack))).flat(),
  };
}
