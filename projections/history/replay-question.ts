/** The answers of `replay`, for an agent and for a copied log: a state or a difference, with the late changes that bear on it. */

import type { NameOf } from '../../events/text/describe.ts';
import { tellLate } from '../../events/time/late-changes.ts';
import { type Basis, endOf, lateIn, type TimedLog, upTo } from '../../events/time/two-times.ts';
import { inSlices } from '../../src/scheduling/slices.ts';
import type { LateChanges } from '../../src/vocabulary/text/late-text.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import type { LocalNetwork } from '../desired/local-networks.ts';
import { compareMoments } from './difference.ts';
import { type NetworkLog, networksAt, networksBetween } from './host-networks.ts';
import { positionOf, settingsAt, settingsBetween } from './host-settings.ts';
import type { EventSource } from './past.ts';
import { type ProjectionName, replay } from './replay.ts';

export interface PastSource<Log = TimedLog & NetworkLog> {
  readonly log: Log;
  /** The same log, with its waypoints if it has any. */
  readonly history: EventSource;
  readonly nameOf: NameOf;
}

interface Question {
  /** Default: now. */
  readonly until: Moment | undefined;
  readonly basis: Basis;
  readonly projection: ProjectionName | undefined;
}

/** The events that a view is made of. The desired state is made of peers, services and routes. */
const TYPES: Readonly<Partial<Record<ProjectionName, RegExp>>> = {
  peers: /^peer\./,
  services: /^service\./,
  routes: /^(route\.|service\.(created|deleted))/,
  credentials: /^credential\./,
  license: /^license\./,
  cluster: /^cluster\./,
};

async function lateFor(
  { log, nameOf }: PastSource,
  from: Moment | undefined,
  { until, projection }: Question,
): Promise<{ readonly late?: LateChanges }> {
  const types = projection && (TYPES[projection] ?? /^(peer|service|route)\./);
  const runs = lateIn(log, endOf(from), endOf(until));
  const late = await inSlices(tellLate(log, runs, nameOf, ({ type }) => types?.test(type) ?? true));
  return late ? { late } : {};
}

/** Local networks are an input of the firewall. */
const hasNetworks = (projection: ProjectionName | undefined): boolean =>
  (projection ?? 'firewall') === 'firewall';

export async function stateAt(source: PastSource, question: Question) {
  const { log, history } = source;
  const { until, basis, projection } = question;
  const state = await replay(history, log.origin, until && upTo(log, until, basis), projection);
  const settings = projection ? undefined : settingsAt(log, positionOf(log, until))?.data.settings;
  const networks = hasNetworks(projection) ? networksAt(log, until) : undefined;
  return {
    ...state,
    ...(settings && { settings }),
    ...(networks?.length ? { networks } : {}),
    ...(await lateFor(source, undefined, question)),
  };
}

/** @param present the host's networks, if an agent knows them. They stand in while it was too old to record them. */
export async function differenceAt(
  source: PastSource,
  from: Moment | undefined,
  question: Question,
  present?: readonly LocalNetwork[],
) {
  const { log, history } = source;
  const { until, basis, projection } = question;
  const isRouted = projection !== 'credentials' && projection !== 'license' && projection !== 'cluster';
  const recorded = [networksAt(log, until), networksAt(log, from)];
  const own = recorded.includes(undefined) ? present : recorded.flatMap((one) => one ?? []);
  const effect = isRouted ? { networks: new Map(own && [[log.origin, own]]), namesPeers: true } : undefined;
  const networks = hasNetworks(projection) ? networksBetween(log, from, until) : [];
  const moments = { from: from && upTo(log, from, basis), to: until && upTo(log, until, basis), projection };
  const settings = projection ? [] : settingsBetween(log, from, until);
  return {
    ...(await compareMoments(history, log.origin, { ...moments, effect })),
    ...(settings.length > 0 && { settings }),
    ...(networks.length > 0 && { networks }),
    ...(await lateFor(source, from, question)),
  };
}
