/**
 * The gate between the log and its readers. A member signs what it likes, and every member stores it. An event passes if this
 * version can read it and the role of its origin allows it. Readers get any other event as evidence, which has no data.
 */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { CATALOGUE } from '../catalogue.ts';
import type { Actor, AnyEvent, Entry, Evidence, StoredEvent } from '../envelope.ts';
import { CLAIM_TYPES, type Claim, claimOf } from '../roles/claims.ts';
import { meaningOf, type Standing, standingOf, wasLimited } from '../roles/standing.ts';
import { faultOf } from './readable.ts';

/** The origin of such an event has seen the secret of a credential. */
export const SECRET_TYPES = ['credential.created', 'credential.issued', 'credential.rotated'];
/** The gate has to learn every event of these types, in the order of the log. */
export const DECIDING_TYPES: readonly string[] = [...CLAIM_TYPES, 'peer.registered', ...SECRET_TYPES];

type Secret = Pick<StoredEvent, 'origin' | 'seq' | 'hlc'>;

export interface Gate {
  /** True if the event may change the verdict on earlier ones. */
  learn(event: StoredEvent): boolean;
  check(event: StoredEvent): Entry;
  /** Up to a position. The list of all claims stays the same object until another claim arrives. */
  claims(until?: number): readonly Claim[];
}

export function createGate(local: PeerId): Gate {
  const learned: { readonly position: number; readonly claim: Claim }[] = [];
  const secrets = new Map<string, Secret[]>();
  const owners = new Map<string, ReadonlySet<PeerId>>();
  let all: readonly Claim[] | undefined;

  function claimsUpTo(until: number): readonly Claim[] {
    const found = learned.flatMap(({ position, claim }) => (position <= until ? [claim] : []));
    const hasLimits = found.some(({ kind }) => kind === 'limit');
    return hasLimits ? found : found.filter(({ kind }) => kind !== 'registration');
  }

  function claims(until = Number.POSITIVE_INFINITY): readonly Claim[] {
    if (until < (learned.at(-1)?.position ?? 0)) return claimsUpTo(until);
    all ??= claimsUpTo(until);
    return all;
  }

  /** The full member that made the newest secret of a credential; without one, each limited member that made any. */
  function ownersOf(credential: string, standing: Standing): ReadonlySet<PeerId> {
    const known = owners.get(credential);
    const made = secrets.get(credential);
    if (known !== undefined || made === undefined) return known ?? new Set();
    const ofFull = made.filter((one) => !wasLimited(standing, one)).sort((a, b) => (a.hlc < b.hlc ? -1 : 1));
    const found = new Set((ofFull.length > 0 ? ofFull.slice(-1) : made).map(({ origin }) => origin));
    owners.set(credential, found);
    return found;
  }

  function checkLimited(event: StoredEvent, standing: Standing): Entry {
    const { origin, entity, actor, data } = event;
    // The origin chooses the actor too, and could name an operator of another host.
    const isOwnActor = actor.id === null || actor.id === origin || ownersOf(actor.id, standing).has(origin);
    const ownActor: Actor = { kind: 'peer', id: origin, address: null };
    // A fold goes by the entity. A sentence would name the peer or credential in the data.
    const subject = ['peer_id', 'client_id'].find(
      (field) => field in data && Reflect.get(data, field) !== entity,
    );
    const signed = {
      ...event,
      ...(!isOwnActor && { actor: ownActor }),
      ...(subject !== undefined && { data: { ...data, [subject]: entity } }),
    };
    const meaning = meaningOf(standing, event);
    const others = meaning === 'credential' ? ownersOf(entity, standing) : undefined;
    const isForeign = others !== undefined && others.size > 0 && !others.has(origin);
    const fault = faultOf(event);
    const known = signed as AnyEvent;
    // A host needs the license and the addresses of its own bootstrap, although the cluster ignores them.
    if (origin === local && fault === undefined && CATALOGUE[known.type].limited === 'joining') return known;
    if (meaning === undefined || isForeign) return evidenceOf(signed, 'refused');
    const reason = fault ?? (meaning === 'joining' ? meaning : undefined);
    return reason === undefined ? known : evidenceOf(signed, reason);
  }

  return {
    claims,
    learn(event) {
      const { position, type, entity, origin, seq, hlc } = event;
      const claim = claimOf(event);
      if (claim !== undefined) {
        learned.push({ position, claim });
        all = undefined;
        owners.clear();
        return true;
      }
      if (!SECRET_TYPES.includes(type) || faultOf(event) !== undefined) return false;
      const made = secrets.get(entity) ?? [];
      secrets.set(entity, made);
      made.push({ origin, seq, hlc });
      owners.delete(entity);
      return true;
    },
    check(event) {
      const standing = standingOf(claims());
      if (event.stream === 'config' && wasLimited(standing, event)) return checkLimited(event, standing);
      return checkForm(event);
    },
  };
}

/** The gate for an event whose origin may write it. */
export function checkForm(event: StoredEvent): Entry {
  const fault = faultOf(event);
  return fault === undefined ? (event as AnyEvent) : evidenceOf(event, fault);
}

export const evidenceOf = ({ data: _, ...envelope }: StoredEvent, reason: Evidence['reason']): Evidence => ({
  ...envelope,
  type: 'evidence',
  signedType: envelope.type,
  reason,
});

export const isChecked = (entry: Entry): entry is AnyEvent => entry.type !== 'evidence';

/** The type that the origin signed. */
export const typeOf = (entry: Entry): string => (isChecked(entry) ? entry.type : entry.signedType);
