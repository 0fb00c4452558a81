/** The events that say whose events count: forks and roles. `standing.ts` judges them together. */
import type { EventId, Hlc, PeerId } from '../brand.ts';
import { CATALOGUE } from '../catalogue.ts';
import type { AnyEvent } from '../envelope.ts';
import { isCidr } from '../net/cidr.ts';
import { isConsent } from './consent.ts';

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
  readonly consented: boolean;
};
export type Raise = About & { readonly kind: 'raise'; readonly undoes: readonly string[] };
export type Acceptance = Said & { readonly kind: 'acceptance'; readonly limit: EventId };
/** Its date is the seniority of the origin. */
export type Registration = Said & { readonly kind: 'registration' };
export type Claim = Fork | Limit | Raise | Acceptance | Registration;

/** A bootstrap writes `peer.registered` as its third event. */
export const REGISTRATION_SEQ = 3;

/** The types of all claims but registrations, which matter only beside these. */
export const CLAIM_TYPES = ['peer.forked', 'peer.limited', 'peer.raised', 'peer.limit_accepted'] as const;

export function claimOf(event: AnyEvent): Claim | undefined {
  if (!event.type.startsWith('peer.') || event.version > (CATALOGUE[event.type]?.version ?? 0))
    return undefined;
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
      const consented = consent !== undefined && isConsent(consent, peer, origin);
      return { ...said, kind: 'limit', peer, after, reach: reach.filter(isCidr), consented };
    }
    case 'peer.raised': {
      const { last_seq: after, undoes } = event.data;
      return isOwn ? undefined : { ...said, kind: 'raise', peer, after, undoes };
    }
    case 'peer.limit_accepted':
      return isOwn ? { ...said, kind: 'acceptance', limit: event.data.limit as EventId } : undefined;
    case 'peer.registered':
      return isOwn && seq <= REGISTRATION_SEQ ? { ...said, kind: 'registration' } : undefined;
    default:
      return undefined;
  }
}
