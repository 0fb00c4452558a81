/** `routes list --usage` and `--unused`. */

import type { Static } from 'typebox';
import type { RouteWithUsage } from '../../src/api/schemas/effect.ts';
import { durationOf } from '../../src/vocabulary/time/moment.ts';
import type { Immutable, Route, Service } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { usageFailure } from '../failure.ts';
import { noteSilent } from '../members/members.ts';
import type { Column } from '../output/output.ts';
import type { Input } from '../parse/input.ts';
import { entriesOf } from './entries.ts';
import { bytesText, lastUseText, spanText } from './text.ts';

/** A bare number is refused: `90` would mean seconds, and list routes that are in daily use. */
export function unusedSeconds(input: Input): number | undefined {
  const text = input.text('unused');
  if (text === undefined) return undefined;
  const ms = durationOf(text.trim());
  if (ms === undefined || ms < 1_000)
    throw usageFailure(`--unused must be a time with its unit, such as 90d or 12h, not '${text}'.`);
  return Math.ceil(ms / 1_000);
}

/** @param unused lists only the routes that have carried nothing for so many seconds */
export async function listWithUsage(
  context: Context,
  client: Client,
  services: readonly Service[],
  columns: readonly Column<Route>[],
  unused: number | undefined,
): Promise<void> {
  const entries = new Set(
    services.flatMap(({ source_peer_id, routes }) => (routes.length > 0 ? source_peer_id : [])),
  );
  const [only, ...others] = services;
  const { replies, of } = await entriesOf(client).usage(
    [...entries].map((id) => ({ id, name: id })),
    () => [only && others.length === 0 ? { service: only.id } : {}],
  );
  const now = context.clock.now();
  const all: readonly Immutable<Static<typeof RouteWithUsage>>[] = services.flatMap(
    ({ id, source_peer_id, routes }) =>
      routes.map((route) => ({ ...route, usage: of(source_peer_id, id, route.id) })),
  );
  const rows = all.filter(({ usage }) => unused === undefined || (usage?.unused_seconds ?? 0) >= unused);
  await context.output.table(
    rows,
    [
      ...columns,
      { title: 'TRAFFIC', value: ({ usage }) => (usage ? bytesText(usage) : 'unknown') },
      { title: 'USE', value: ({ usage }) => (usage ? lastUseText(usage, now) : 'unknown') },
    ],
    unused === undefined ? 'No routes.' : `No route is known to be unused for ${spanText(unused)}.`,
  );
  noteSilent(context, replies, 'the use of the routes at');
  if (unused === undefined) return;
  const isUsed = (time: string | null) => time !== null && now - Date.parse(time) < unused * 1_000;
  const open = all.filter(
    ({ usage }) => usage && usage.unused_seconds < unused && !isUsed(usage.last_used_at),
  );
  if (open.length > 0)
    context.terminal.note(
      `Note: the usage of ${open.length} route${open.length === 1 ? '' : 's'} is unknown, because part of that period was not measured. For details, use --usage.`,
    );
}
