import { fullMembers, isLimited } from '../../projections/roles.ts';
import type { CredentialView, LicenseDocumentView, Views } from '../../projections/views.ts';
import type { ClientId, PeerId } from '../vocabulary/brand.ts';
import { ArcticError, clusterLocked } from '../vocabulary/errors.ts';
import type { DecisionContext } from './decision.ts';
import { licenseStateAt } from './license-state.ts';

/** The license in force. Throws NOT_BOOTSTRAPPED when there is none. */
export function requireLicense(views: Views): LicenseDocumentView {
  const license = views.license();
  if (license === undefined || views.cluster().cluster_id === undefined) throw notBootstrapped();
  return license;
}

export const notBootstrapped = () =>
  new ArcticError(
    'NOT_BOOTSTRAPPED',
    'this agent has not been bootstrapped; run: arctic bootstrap --license-file FILE',
  );

/** An expired license refuses new members and new services, and nothing else. Recovery is exempt, so that a cluster can be repaired. */
export function requireUnexpired(views: Views, { actor, now }: DecisionContext): void {
  const { license_id, expires_at } = requireLicense(views);
  if (actor.kind === 'recovery' || licenseStateAt(expires_at, now) !== 'read_only') return;
  throw new ArcticError(
    'LICENSE_READ_ONLY',
    `license ${license_id} expired on ${expires_at} and its grace period is over, so new members and new services are refused; ` +
      'install a new one with: arctic license install FILE',
  );
}

/**
 * Holds back a change while someone else has the cluster lock, and a late one of a holder whose lease has run out (the
 * fencing of a lease). Recovery is not held back.
 */
function requireUnlocked(views: Views, context: DecisionContext): void {
  if (context.actor.kind === 'recovery') return;
  const { lock } = views.cluster();
  const live = lock !== undefined && lock.expires_at_ms > context.now ? lock : undefined;
  if (context.fence === live?.fence) return;
  if (live !== undefined) {
    throw clusterLocked(live, new Date(live.expires_at_ms).toISOString());
  }
  throw new ArcticError(
    'CLUSTER_LOCKED',
    `this change was not made, because the command no longer holds the cluster lock (lease ${context.fence}). The lock expired, or someone released it. Run the command again.`,
  );
}

/** Whoever is out of the cluster may sign what it likes: no member takes it. Better said now than lost. */
export function requireBelonging(views: Views, context: DecisionContext): void {
  const departure = departureOf(views, context.localPeer);
  if (departure === undefined) return;
  throw new ArcticError(
    'FORBIDDEN',
    `${departure}, so members ignore its changes; add it again from a member with: arctic peers add HOST:PORT, or bootstrap it again`,
  );
}

/** `this agent was removed from cluster clu_...`; undefined while it belongs to one. */
function departureOf(views: Views, localPeer: PeerId): string | undefined {
  const membership = views.peers.get(localPeer)?.membership;
  if (membership !== 'removed' && membership !== 'left') return undefined;
  return `this agent ${membership === 'left' ? 'left' : 'was removed from'} cluster ${views.cluster().cluster_id}`;
}

/** The answer to a revoked credential. On an agent that was removed all that were made there are: its operator has to be told. */
export function revokedCredential(views: Views, localPeer: PeerId, client: ClientId): ArcticError {
  const departure = departureOf(views, localPeer);
  const why =
    departure === undefined
      ? '.'
      : `; ${departure}. Add it again from a member with: arctic peers add HOST:PORT, or use its recovery token or a member's credential.`;
  return new ArcticError('UNAUTHORIZED', `credential ${client} was revoked, and its tokens with it${why}`);
}

/** A rewound log lacks the revocation until the host may sign it again. */
export function refuseLockedOut(
  rewind: { locksOut(id: string): boolean },
  { client_id, made_by }: CredentialView,
): void {
  if (!rewind.locksOut(client_id) && !rewind.locksOut(made_by)) return;
  throw new ArcticError(
    'UNAUTHORIZED',
    `credential ${client_id} was revoked, rotated or restricted before this host ran 'arctic ` +
      "cluster rewind'. A rewind does not undo that change. Use another credential, or the recovery " +
      'token.',
  );
}

/** All gates, for changes of peers, services and routes. */
export function requireChangeable(views: Views, context: DecisionContext): LicenseDocumentView {
  const license = requireLicense(views);
  requireBelonging(views, context);
  requireUnlocked(views, context);
  return license;
}

const MOST_NAMED = 3;

/** `remedy`: the command that removes the obstacle; by default the refused one. */
export function limitedRefusal(views: Views, site: PeerId, why: string, remedy?: string): ArcticError {
  const names = fullMembers(views).map(({ name }) => name);
  const where = `a full member (${names.slice(0, MOST_NAMED).join(', ') || 'none is left'})`;
  return new ArcticError(
    'FORBIDDEN',
    `${views.peers.get(site)?.name ?? site} is a limited member and ${why}. Nothing was changed. ` +
      (remedy === undefined ? `Run the same command on ${where}.` : `Run on ${where}: ${remedy}`),
  );
}

/** For a step that writes nothing on this host, but leads to a change that only a full member may make. */
export function requireFull(
  views: Views,
  { localPeer }: DecisionContext,
  why: string,
  remedy?: string,
): void {
  if (isLimited(views, localPeer)) throw limitedRefusal(views, localPeer, why, remedy);
}

/** A limited member's credentials work only there, and no other works there: its root would see the secret. */
export function misplacedCredential(
  views: Views,
  localPeer: PeerId,
  { client_id, site }: CredentialView,
): ArcticError | undefined {
  if (site === (isLimited(views, localPeer) ? localPeer : undefined)) return undefined;
  const name = views.peers.get(site ?? localPeer)?.name;
  return new ArcticError(
    'UNAUTHORIZED',
    site === undefined
      ? `${name} is a limited member and accepts only its own credentials. Connect to a full member ` +
          `instead, and add --peer ${name}. The limited member may have seen your secret, so if you do not ` +
          `trust that host, revoke ${client_id}.`
      : `credential ${client_id} was created on the limited member ${name}, and works only on that member.`,
  );
}
