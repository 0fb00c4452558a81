/** The events that say whose events count: forks, roles and departures. `standing.ts` judges them together. */
import type { EventId, Hlc, PeerId } from '../../src/vocabulary/brand.ts';
import { versionOf } from '../catalogue.ts';
import type { AnyEvent, StoredEvent } from '../envelope.ts';
import { type Consent, isConsent } from './consent.ts';

interface Said {
  readonly id: EventId;
  readonly origin: PeerId;
  readonly seq: number;
  readonly hlc: Hlc;
}
/** It applies to the events of `peer` after the number `after`. */
interface About extends Said {
  readonly peer: PeerId;
  readonly after: number;
}

export type Fork = About & { readonly kind: 'fork' };
export type Limit = About & {
  readonly kind: 'limit';
  readonly reach: readonly string[];
  readonly consent?: Consent;
};
export type Raise = About & { readonly kind: 'raise'; readonly undoes: readonly string[] };
export type Acceptance = Said & { readonly kind: 'acceptance'; readonly limit: EventId };
/** Its date is the seniority of the origin. */
export type Registration = Said & { readonly kind: 'registration' };
export type Pin = About & {
  readonly kind: 'pin';
  readonly hash: string;
  readonly asOf: number;
  readonly left: boolean;
  readonly departures: readonly EventId[];
};
type Removal = Said & { readonly kind: 'removal'; readonly peer: PeerId };
type Readmission = Said & {
  readonly kind: 'readmission';
  readonly peer: PeerId;
  readonly undoes: readonly string[];
};
export type Claim = Fork | Limit | Raise | Acceptance | Registration | Pin | Removal | Readmission;

/** A bootstrap writes `peer.registered` as its third event. */
export const REGISTRATION_SEQ = 3;

/** The types of all claims but registrations, which matter only beside these. */
export const CLAIM_TYPES = [
  'peer.forked',
  'peer.limited',
  'peer.raised',
  'peer.limit_accepted',
  'peer.history_pinned',
  'peer.removed',
  'peer.admitted',
] as const;

const consents = new WeakMap<Limit, boolean>();

/** The signature is checked on demand, because a limited member can sign thousands of limits that never count. */
export function isConsented(limit: Limit): boolean {
  const { consent, peer, origin } = limit;
  if (consent === undefined) return false;
  const isValid = consents.get(limit) ?? isConsent(consent, peer, origin);
  consents.set(limit, isValid);
  return isValid;
}

export function claimOf(stored: StoredEvent): Claim | undefined {
  if (!stored.type.startsWith('peer.') || stored.version > (versionOf(stored.type) ?? 0)) return undefined;
  const event = stored as AnyEvent;
  const { id, origin, seq, hlc } = event;
  const said = { id, origin, seq, hlc };
  const peer = event.entity as PeerId;
  const isOwn = peer === origin;
  switch (event.type) {
    case 'peer.forked':
      return { ...said, kind: 'fork', peer: event.data.peer_id as PeerId, after: event.data.seq - 1 };
    case 'peer.limited': {
      if (isOwn) return undefined;
      const { last_seq: after, reach, consent } = event.data;
      return { ...said, kind: 'limit', peer, after, reach: reach, ...(consent && { consent }) };
    }
    case 'peer.raised': {
      const { last_seq: after, undoes } = event.data;
      return isOwn ? undefined : { ...said, kind: 'raise', peer, after, undoes };
    }
    case 'peer.limit_accepted':
      return isOwn ? { ...said, kind: 'acceptance', limit: event.data.limit as EventId } : undefined;
    case 'peer.registered':
      return isOwn && seq <= REGISTRATION_SEQ ? { ...said, kind: 'registration' } : undefined;
    case 'peer.history_pinned': {
      const { last_seq: after, hash, as_of_ms: asOf, left, departures } = event.data;
      return isOwn
        ? undefined
        : { ...said, kind: 'pin', peer, after, hash, asOf, left, departures: departures as EventId[] };
    }
    case 'peer.removed':
      return { ...said, kind: 'removal', peer };
    case 'peer.admitted': {
      const undoes = event.data.readmits;
      return isOwn || undoes === undefined ? undefined : { ...said, kind: 'readmission', peer, undoes };
    }
    default:
      return undefined;
  }
}
