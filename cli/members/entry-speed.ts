/** The speed of a service in a past period, as the entry of that time measured it. */

import type { Static } from 'typebox';
import type { ServiceView } from '../../projections/views.ts';
import type { SpeedThen } from '../../src/api/schemas/members.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { isPosition } from '../../src/vocabulary/time/moment.ts';
import type { Answer, Immutable, Replayed } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Range } from '../parse/filters.ts';
import { askMembers, type Member } from './members.ts';
import { problemsIn, rosterOver, withIncidents } from './problems.ts';

type History = Answer<'GET /v1/history'>;
export type Speed = Immutable<Static<typeof SpeedThen>>;
type Period = { readonly since: string; readonly until: string };
type Entered = { readonly id: string; readonly name: string; readonly entry: Member };

/** The reach of the nearby events. A longer period lists its own events, and has no one moment for its problems. */
export const NEARBY_MS = 3_600_000;

/** The history of the cluster adds each member's events to its row. */
const memberOf = ({ peer_id, name, is_local }: Member): Member => ({ peer_id, name, is_local });

/** A service can change its entry, and a new service can take the name of a deleted one. */
async function entriesThen(
  client: Client,
  own: History,
  { since, until }: Period,
): Promise<readonly Entered[]> {
  const all = own.matches
    .filter(({ kind }) => kind === 'service')
    .flatMap(({ id, name }) => own.entries.map((entry) => ({ id, name, entry: memberOf(entry) })));
  if (all.length <= 1) return all;
  const states = await Promise.all(
    [since, until].map((at) => client.get('/v1/replay', { query: { until: at, projection: 'services' } })),
  );
  const services = states.flatMap((one) => (one as Replayed).state['services'] as readonly ServiceView[]);
  const found = all.filter(({ id, entry }) =>
    services.some((one) => one.id === id && one.source_peer_id === entry.peer_id),
  );
  return found.length > 0 ? found : all;
}

async function speedAt(
  client: Client,
  own: History,
  { id, name, entry }: Entered,
  period: Period,
): Promise<Speed> {
  const [first, last] = [Date.parse(period.since), Date.parse(period.until)];
  const isShort = last - first <= NEARBY_MS;
  const query = { of: id, since: isoTime(Math.max(0, first - NEARBY_MS)), until: isoTime(last + NEARBY_MS) };
  const eventsAt = async (host: Client) => (await host.get('/v1/history', { query })).events;
  const ends = [entry, ...own.exits.filter(({ peer_id }) => peer_id !== entry.peer_id).map(memberOf)];
  // All at once, so that a silent host costs its timeout only once.
  const roster = isShort ? await rosterOver(client, period) : undefined;
  const [[reply], [nearby], problems] = await Promise.all([
    askMembers(client, [entry], (far) => far.get('/v1/measurements', { query: { service: id, ...period } })),
    askMembers(client, isShort ? [entry] : [], eventsAt),
    roster
      ? askMembers(client, ends, async (far, { peer_id }) =>
          withIncidents(peer_id, await problemsIn(client, far, period.since, period.until), roster),
        )
      : [],
  ]);
  const measurement = reply?.answer ?? null;
  const exit = measurement?.peer_id ?? null;
  // On a direct path, the far end is no exit of the service.
  const far =
    ends.find(({ peer_id }) => peer_id === exit) ??
    (exit === null ? undefined : await client.get(`/v1/peers/${exit}`).catch(() => undefined));
  return {
    service_id: id,
    service: name,
    entry: { ...entry, error: reply?.error ?? null },
    exit: far?.name ?? exit,
    measurement,
    around: isShort
      ? {
          events: nearby?.answer ?? (await eventsAt(client)),
          problems: problems.filter(
            ({ peer_id }) => exit === null || [entry.peer_id, exit].includes(peer_id),
          ),
        }
      : null,
  };
}

/** Undefined unless the question names a service, and a period that has begun. Positions name no period. */
export async function speedThen(
  client: Client,
  own: History,
  { since, until }: Range,
  now: number,
): Promise<readonly Speed[] | undefined> {
  if (since === undefined) return undefined;
  if (isPosition(since) || (until !== undefined && isPosition(until))) return undefined;
  const last = Math.min(now, until === undefined ? now : Date.parse(until));
  if (Date.parse(since) > last) return undefined;
  const period = { since, until: isoTime(last) };
  const entered = await entriesThen(client, own, period);
  if (entered.length === 0) return undefined;
  return Promise.all(entered.map((one) => speedAt(client, own, one, period)));
}
