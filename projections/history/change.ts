import type { AnyEvent, StoredEvent } from '../../events/envelope.ts';
import type { Forks } from '../../events/log/contract.ts';
import {
  ADDED_SINCE_1_5,
  FIELDS_OF_1_4,
  FOLD_OF_1_4,
  FOLD_OF_1_5,
  isUnreadBy,
  UNREAD_BY_FOLD,
} from '../../events/old-formats/folds.ts';
import type { ChangeReader } from '../../src/audit/format.ts';
import type { ClientId, PeerId, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { LAYOUT_TYPES } from '../../src/vocabulary/sites.ts';
import { FOLD_VERSION, Fold } from '../fold.ts';
import { namesIn } from '../names.ts';

type Row = Readonly<Record<string, unknown>>;

/** What an event changed of the thing it is about: only the fields that are not the same; null for nothing there. */
export interface Change {
  readonly before: Row | null;
  readonly after: Row | null;
}

/** An event with its data as written. */
export type WrittenEvent = Pick<
  AnyEvent,
  'id' | 'origin' | 'stream' | 'seq' | 'hlc' | 'version' | 'entity'
> & {
  readonly type: string;
  readonly data: Readonly<Record<string, unknown>>;
};

export interface Changes extends ChangeReader {
  take(event: WrittenEvent): Change;
}

const NOTHING: Change = { before: null, after: null };
/** Counters that move with every event; what a person asks for is not among them. Hashes of secrets are nobody's business. */
const HIDDEN = new Set([
  'version',
  'updated_at',
  'secret_hash',
  'previous',
  'bootstrap_of',
  'created_hlc',
  'joined_hlc',
  'revoked_hlc',
]);

function asIn14({ before, after }: Change, { type, entity }: WrittenEvent): Change {
  const kind = /^(license|cluster)\./.test(type) ? type.slice(0, 3) : entity.slice(0, entity.indexOf('_'));
  const fields = FIELDS_OF_1_4[kind]?.split(' ');
  if (fields === undefined) return NOTHING;
  const known = (key: string): boolean => fields.includes(key);
  return { before: shown(before ?? undefined, known), after: shown(after ?? undefined, known) };
}

/** Folds one event and returns its effect on the thing it is about. */
export function applyChange(fold: Fold, event: StoredEvent): Change {
  if (event.stream !== 'config') return NOTHING;
  const before = viewOf(fold, event);
  fold.apply(event);
  return differing(before, viewOf(fold, event));
}

const connectionNameIn = (fold: Fold, id: string): string | undefined =>
  fold.connections().byId.get(id as ServiceId)?.service.name ??
  fold
    .connections()
    .routes.get(id as RouteKey)
    ?.id.toString();

const ENDING = ['site.deleted', 'site.settings_set', 'peer.left', 'peer.removed', ...LAYOUT_TYPES];

const mayEndConnections = (fold: Fold, { type, entity }: WrittenEvent): boolean =>
  ENDING.includes(type) ||
  (type === 'peer.site_set' && fold.peers.get(entity as PeerId)?.site_id !== undefined);

/**
 * Folds events in the order of a log and tells of each what it changed. An event that lost a conflict changed nothing, and
 * one that brings a number or a set-aside peer into play shows that; so both sides are read from the views. Memory is that
 * of the folded state, whatever the length of the history.
 *
 * What an origin signed past a fork cannot be taken out of a fold again, so the forks are to be known before: then it changes
 * nothing here either, and what follows has before it what the views had.
 */
export function createChanges(): Changes {
  const fold = new Fold();
  let excluded: Forks = new Map();
  let followed = FOLD_VERSION;
  const formerNames = new Map<string, string | undefined>();
  return {
    get version() {
      return excluded.size === 0 ? FOLD_VERSION : FOLD_VERSION + 1;
    },
    get forks() {
      return fold.forks;
    },
    exclude(forks) {
      excluded = forks;
    },
    follow(version) {
      followed = version - (this.version - FOLD_VERSION);
      return followed === FOLD_VERSION || UNREAD_BY_FOLD.has(followed);
    },
    nameOf: namesIn(fold),
    derivedName: (id) =>
      /^(svc|rte)_/.test(id) ? (connectionNameIn(fold, id) ?? formerNames.get(id)) : undefined,
    members: () => fold.peers.list().flatMap(({ id, membership }) => (membership === 'member' ? [id] : [])),
    take(written) {
      if (written.stream !== 'config') return NOTHING;
      if ([FOLD_OF_1_4, FOLD_OF_1_5].includes(followed) && ADDED_SINCE_1_5.includes(written.type))
        return NOTHING;
      // That a peer forked counts whoever says it.
      const counts =
        written.type === 'peer.forked' ||
        written.seq < (excluded.get(written.origin) ?? Number.POSITIVE_INFINITY);
      if (!counts) return viewOf(fold, written) === undefined ? NOTHING : { before: {}, after: {} };
      const type = isUnreadBy(followed, written) ? 'newer' : written.type;
      if (mayEndConnections(fold, written))
        for (const id of [...fold.connections().byId.keys(), ...fold.connections().routes.keys()])
          formerNames.set(id, connectionNameIn(fold, id));
      const change = applyChange(fold, { ...written, type } as unknown as StoredEvent);
      if (fold.roles().refuses(written)) return { before: {}, after: { refused: true } };
      return followed === FOLD_OF_1_4 ? asIn14(change, written) : change;
    },
  };
}

function viewOf(fold: Fold, { type, entity }: Pick<WrittenEvent, 'type' | 'entity'>): Row | undefined {
  let row: object | undefined;
  if (type.startsWith('license.')) row = fold.license();
  else if (type.startsWith('cluster.')) row = fold.cluster();
  else if (LAYOUT_TYPES.includes(type)) row = fold.sites().layout;
  else if (entity.startsWith('site_')) row = fold.sites().get(entity);
  else if (entity.startsWith('rule_')) row = fold.access.get(entity);
  else if (entity.startsWith('rte_')) row = fold.routes.get(entity as RouteKey);
  else if (entity.startsWith('svc_')) row = fold.services.get(entity as ServiceId);
  else if (entity.startsWith('peer_')) row = fold.peers.get(entity as PeerId);
  else if (entity.startsWith('cli_')) row = fold.credentials.get(entity as ClientId);
  return row as Row | undefined;
}

function differing(before: Row | undefined, after: Row | undefined): Change {
  if (before === after) return before === undefined ? NOTHING : { before: {}, after: {} };
  if (before === undefined || after === undefined)
    return { before: shown(before, () => true), after: shown(after, () => true) };
  const other = (key: string): boolean => {
    const a = before[key];
    const b = after[key];
    return a !== b && JSON.stringify(a) !== JSON.stringify(b);
  };
  return { before: shown(before, other), after: shown(after, other) };
}

function shown(row: Row | undefined, wanted: (key: string) => boolean): Row | null {
  if (row === undefined) return null;
  const out: Record<string, unknown> = {};
  for (const key of Object.keys(row))
    if (!HIDDEN.has(key) && row[key] !== undefined && wanted(key)) out[key] = row[key];
  return out;
}
