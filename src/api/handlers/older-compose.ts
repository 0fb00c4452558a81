/**
 * The compose commands of 1.4 and 1.5 read a narrowed route without its choice. Their rollback or export would bring it back as a
 * plain route, which is wider.
 */

import type { Log } from '../../../events/log/contract.ts';
import type { Change } from '../../commands/changes.ts';
import { forEachOf, type Work } from '../../scheduling/slices.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { FEATURES, supports } from '../../vocabulary/features.ts';
import { isNarrowed } from '../../vocabulary/net/route-choice.ts';

const versionOf = (userAgent: string | undefined) => /^arctic-cli\/(v\d\S*)/.exec(userAgent ?? '')?.[1];

/** Refuses such a command line a plain route with networks that a narrowed route has had. */
export function* refuseLostChoices(
  log: Pick<Log, 'pages'>,
  userAgent: string | undefined,
  changes: readonly Change[],
): Work {
  const version = versionOf(userAgent);
  const added = changes.flatMap((change) => ('routes' in change ? change.routes : []));
  if (version === undefined || supports(version, 'narrowedRoutes') || added.length === 0) return;
  const networks = new Set<string>();
  for (const page of log.pages({ types: ['route.narrow_added'] }))
    yield* forEachOf(page, ({ entity }) => {
      let ends: { readonly source_cidr?: string | null; readonly dest_cidr?: string | null } = {};
      for (const events of log.pages({ entity }))
        for (const { data } of events) {
          ends = { ...ends, ...data };
          networks.add(`${ends.source_cidr ?? 'any'} -> ${ends.dest_cidr ?? 'any'}`);
        }
    });
  for (const route of added) {
    const pair = `${route.source_cidr ?? 'any'} -> ${route.dest_cidr ?? 'any'}`;
    if (isNarrowed(route) || !networks.has(pair)) continue;
    const { title, since } = FEATURES.narrowedRoutes;
    throw new ArcticError(
      'INVALID_REQUEST',
      `cannot add the route ${pair}: it has a protocol, ports or exceptions, and the command line ${version} does not support ${title}. ` +
        `Nothing was changed. Use the command line of v${since} or later.`,
    );
  }
}

/** A command line without sites reads their routes as routes to anywhere, and would delete or widen them. Its rollback reads past ones. */
export function refuseLostSites(log: Pick<Log, 'pages'>, userAgent: string | undefined): void {
  const version = versionOf(userAgent);
  if (version === undefined || supports(version, 'sites')) return;
  const [[first] = []] = log.pages({ types: ['route.site_added'], limit: 1 });
  if (first === undefined) return;
  throw new ArcticError(
    'INVALID_REQUEST',
    `cannot apply the changes: this cluster has or had routes that name sites, and the command line ${version} does not support them. ` +
      `Nothing was changed. Use the command line of v${FEATURES.sites.since} or later.`,
  );
}
