/** The part of the history that a token's scopes allow. Events leave as sentences only, never with their data. */

import type { Static } from 'typebox';
import { CATALOGUE, type EventType, isKnownType } from '../../../events/catalogue.ts';
import { actorName, type NameOf } from '../../../events/text/describe.ts';
import type { EventMark } from '../../../projections/history/event-mark.ts';
import { covers, type Scope } from '../../commands/scopes.ts';
import type { TimelineEvent } from '../schemas/timeline.ts';

type NounOf<Type> = Type extends `${infer Noun}.${string}` ? Noun : never;
type ConfigType = {
  [Type in EventType]: (typeof CATALOGUE)[Type]['stream'] extends 'config' ? Type : never;
}[EventType];

/** By the noun of an event type. The type checker demands one for each kind of configuration event. */
const OF_CONFIGURATION: Readonly<Record<NounOf<ConfigType>, Scope>> = {
  access: 'peers.read',
  admission: 'peers.read',
  change: 'history.read',
  cluster: 'peers.read',
  credential: 'credentials.read',
  history: 'peers.read',
  invitation: 'peers.read',
  license: 'history.read',
  network: 'peers.read',
  peer: 'peers.read',
  route: 'services.read',
  service: 'services.read',
  site: 'peers.read',
  token: 'credentials.read',
};

/** By the noun of a local event's type, the prefix of an id, or the name of a view. All others need `admin`. */
const NOUNS: readonly (readonly [Scope, readonly string[]])[] = [
  ...Object.entries(OF_CONFIGURATION).map(([noun, scope]) => [scope, [noun]] as const),
  ['peers.read', ['peers', 'rule', 'handshake', 'clock', 'agent', 'flapping', 'condition']],
  ['services.read', ['services', 'svc', 'routes', 'rte', 'tunnel', 'reconcile', 'drift', 'flapping']],
  ['credentials.read', ['credentials', 'cli']],
];

export type Kind = Static<typeof TimelineEvent>['kind'];
export const KINDS: readonly Kind[] = ['change', 'drift', 'repair', 'fault', 'other'];

export function kindOf(type: string): Kind {
  if (type === 'drift.found' || type === 'drift.traffic_began') return 'drift';
  if (type === 'condition.began') return 'fault';
  // A condition also ends when a graver one replaces it, so `condition.ended` proves no repair.
  if (type === 'drift.traffic_ended') return 'repair';
  if (type === 'flapping.started' || type === 'flapping.summarised') return 'fault';
  if (/\.(repaired|reachable|resumed|tunnel_up|path_restored|standby_ended)$/.test(type)) return 'repair';
  if (
    /\.(failed|unreachable|passed_by|skew_detected|quarantined|inconsistent|forked|stopped|restored|exit_changed|crashed|stalled|lost|lifted|tunnel_down|path_failed|standby_began)$/.test(
      type,
    )
  )
    return 'fault';
  const isLocal = isKnownType(type) && CATALOGUE[type].stream === 'local';
  return isLocal || type.startsWith('cluster.lock_') || type === 'change.explained' ? 'other' : 'change';
}

export interface Reader {
  readonly isAdmin: boolean;
  /** Takes an event type, an id or the name of a view. */
  maySee(thing: string): boolean;
  /** Knows only the names of things that the reader may see. */
  readonly nameOf: NameOf;
  authorOf(
    event: EventMark,
  ): Pick<Static<typeof TimelineEvent>, 'position' | 'time' | 'actor' | 'address' | 'host'>;
}

export function readerOf(scopes: readonly Scope[], names: NameOf): Reader {
  const isAdmin = covers(scopes, 'admin');
  const allowed = new Set(NOUNS.flatMap(([scope, nouns]) => (covers(scopes, scope) ? nouns : [])));
  // An auditor can export every event anyway.
  const isAuditor = covers(scopes, 'audit.read');
  const hasNoun = (thing: string): boolean => allowed.has(thing.split(/[._]/)[0] ?? '');
  // The scope of a newer peer's event type is unknown.
  const maySee = (thing: string): boolean =>
    isAdmin || (thing.includes('.') ? isKnownType(thing) && (isAuditor || hasNoun(thing)) : hasNoun(thing));
  const nameOf: NameOf = (id) => (isAuditor || maySee(id) ? names(id) : undefined);
  return {
    isAdmin,
    maySee,
    nameOf,
    authorOf: ({ position, time, actor, origin }) => ({
      position,
      time,
      actor: actorName(actor, nameOf),
      address: actor.address,
      host: nameOf(origin) ?? origin,
    }),
  };
}
