import type { AnyNewEvent } from '../../events/envelope.ts';
import { credentialName } from '../../projections/names.ts';
import type { CredentialView, Views } from '../../projections/views.ts';
import type { ClientId, PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { newClientId } from '../vocabulary/ids.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { requireLicense } from './gate.ts';
import { revokeInvitations } from './invitation-state.ts';
import { covers, type Scope } from './scopes.ts';

/** How long the secret before a rotation is still taken (SPEC section 5). */
const ROTATION_GRACE_MS = 24 * 3_600_000;

export interface CreateCredentialCommand {
  readonly name?: string | undefined;
  /** Undefined: those of the caller. */
  readonly scopes: readonly Scope[] | undefined;
  readonly callerScopes: readonly Scope[];
  readonly secretHash: string;
}

/** Creates a client whose scopes are within the caller's. */
export function decideCreateCredential(
  views: Views,
  command: CreateCredentialCommand,
  context: DecisionContext,
): Decision<ClientId> {
  const license = requireLicense(views);
  const scopes = command.scopes ?? command.callerScopes;
  const wider = scopes.filter((scope) => !covers(command.callerScopes, scope));
  if (wider.length > 0) {
    const message = `cannot be given by a caller without ${wider.join(', ')}`;
    throw new ArcticError(
      'FORBIDDEN',
      `a credential cannot have more scopes than the credential that creates it: yours lacks ${wider.join(', ')}.`,
      [{ pointer: '/scopes', message }],
    );
  }
  const clientId = newClientId(context.ids);
  const data = { client_id: clientId, secret_hash: command.secretHash, license_id: license.license_id };
  const released = scopes.filter(
    (scope) => scope !== 'audit.read' && scope !== 'history.read' && scope !== 'cluster.sync',
  );
  const isNewer = released.length < scopes.length && !scopes.includes('admin');
  const created: AnyNewEvent = isNewer
    ? { type: 'credential.issued', entity: clientId, data: { ...data, scopes: [...scopes] } }
    : { type: 'credential.created', entity: clientId, data: { ...data, scopes: released, shared: false } };
  return {
    events: [created, ...namingEvents(views, clientId, command.name, context.localPeer)],
    result: clientId,
  };
}

/** The event that gives a credential this name; none without a name, or if it has the name already. */
export function namingEvents(
  views: Views,
  clientId: ClientId,
  name: string | undefined,
  local?: PeerId,
): AnyNewEvent[] {
  if (name === undefined || name === views.credentials.get(clientId)?.name) return [];
  if (/^(system$|recovery$|cli_|peer_|\s)|\s$|\p{C}/iu.test(name)) {
    const message =
      "must not be 'system' or 'recovery', begin like an id, or contain outer spaces or invisible characters";
    throw new ArcticError('INVALID_REQUEST', `the name of a credential ${message}.`, [
      { pointer: '/name', message },
    ]);
  }
  // The names that limited members have chosen do not bind the others.
  const isBinding = ({ site }: CredentialView): boolean => site === undefined || site === local;
  const other = views.credentials
    .list()
    .find(
      (one) =>
        !one.revoked &&
        isBinding(one) &&
        one.client_id !== clientId &&
        credentialName(views, one)?.toLowerCase() === name.toLowerCase(),
    );
  if (other !== undefined) {
    throw new ArcticError(
      'ALREADY_EXISTS',
      `the name '${credentialName(views, other)}' is already used by credential ${other.client_id}. Choose another name.`,
    );
  }
  return [{ type: 'credential.named', entity: clientId, data: { name } }];
}

/** Names a credential, even a revoked one: its past events show the name too. */
export function decideRenameCredential(
  views: Views,
  command: { readonly clientId: ClientId; readonly name: string; readonly callerScopes: readonly Scope[] },
  context: DecisionContext,
): Decision<null> {
  requireLicense(views);
  const { clientId, name, callerScopes } = command;
  const scopes = requireCredential(views, clientId).scopes as readonly Scope[];
  const wider = scopes.filter((scope) => !covers(callerScopes, scope));
  if (wider.length > 0) {
    throw new ArcticError(
      'FORBIDDEN',
      `cannot rename credential ${clientId}: it has scopes that yours lacks (${wider.join(', ')}).`,
    );
  }
  return {
    events: namingEvents(views, clientId, name, context.localPeer),
    named: [{ type: 'credential.named', entity: clientId, data: { name } }],
    result: null,
  };
}

/** @throws ArcticError NOT_FOUND */
export function requireCredential(views: Views, clientId: ClientId): CredentialView {
  const credential = views.credentials.get(clientId);
  if (credential !== undefined) return credential;
  throw new ArcticError('NOT_FOUND', `there is no credential ${clientId}; see: arctic credentials list`);
}

/** Revokes a client for good; its tokens and invitations end with it. */
export function decideRevokeCredential(
  views: Views,
  clientId: ClientId,
  callerClientId: string | null,
  context: DecisionContext,
): Decision<null> {
  requireLicense(views);
  const credential = requireCredential(views, clientId);
  if (credential.revoked) throw new ArcticError('NOT_FOUND', `credential ${clientId} was already revoked.`);
  if (clientId === callerClientId) {
    throw new ArcticError(
      'CANNOT_REVOKE_CURRENT',
      `cannot revoke ${clientId}: you are using it for this request. Use another credential, or the recovery token.`,
    );
  }
  const invitations = revokeInvitations(views, context.now, (one) => one.credential === clientId);
  return {
    events: [{ type: 'credential.revoked', entity: clientId, data: {} }, ...invitations],
    result: null,
  };
}

/** Gives the shared credential a new secret; the old one is taken for another 24 hours. */
export function decideRotateCredential(
  views: Views,
  command: {
    readonly callerClientId: string | null;
    readonly callerScopes: readonly Scope[];
    readonly secretHash: string;
  },
  context: DecisionContext,
): Decision<{ readonly clientId: ClientId; readonly previousValidUntil: number }> {
  requireLicense(views);
  const { client_id, scopes } = requireSharedCredential(views, command.callerClientId);
  // Who is given the secret is given its scopes: the rule of creation holds here too.
  const wider = (scopes as readonly Scope[]).filter((scope) => !covers(command.callerScopes, scope));
  if (wider.length > 0) {
    throw new ArcticError(
      'FORBIDDEN',
      `the shared credential ${client_id} has scopes that yours lacks (${wider.join(', ')}), so you cannot rotate its secret.`,
    );
  }
  const previousValidUntil = context.now + ROTATION_GRACE_MS;
  return {
    events: [
      {
        type: 'credential.rotated',
        entity: client_id,
        data: { secret_hash: command.secretHash, previous_valid_until_ms: previousValidUntil },
      },
    ],
    result: { clientId: client_id, previousValidUntil },
  };
}

/** What was left to a host that is removed. */
export interface Withdrawal {
  /** The caller's own credential, when it was made there: whoever removes a peer must be able to go on. */
  readonly kept: ClientId | null;
}

/**
 * Takes from a host that is removed what it could still use of the API: a secret was seen where it was made. A credential that
 * has been given a new one elsewhere goes on with that.
 */
export function decideWithdrawSecrets(
  views: Pick<Views, 'admission' | 'credentials'>,
  peer: PeerId,
  context: DecisionContext,
): Decision<Withdrawal> {
  const events: AnyNewEvent[] = [];
  let kept: ClientId | null = null;
  for (const { client_id, revoked, secret_hash, made_by, previous } of views.credentials.list()) {
    const isKnownThere =
      made_by === peer || previous.some((one) => one.made_by === peer && one.valid_until_ms > context.now);
    if (revoked || !isKnownThere) continue;
    if (client_id === context.actor.id) {
      kept = client_id;
    } else if (made_by === peer) {
      events.push({ type: 'credential.revoked', entity: client_id, data: {} });
    } else {
      // The same secret again, and no grace for those before it.
      const data = { secret_hash, previous_valid_until_ms: context.now };
      events.push({ type: 'credential.rotated', entity: client_id, data });
    }
  }
  const invitations = revokeInvitations(
    views,
    context.now,
    ({ issuer, credential }) => issuer === peer || events.some(({ entity }) => entity === credential),
  );
  return { events: [...events, ...invitations], result: { kept } };
}

/**
 * The shared credential made at bootstrap. Clusters that merged bring one each: then the caller's own if it is one, else
 * the oldest that still lives.
 */
export function requireSharedCredential(views: Views, callerClientId: string | null): CredentialView {
  requireLicense(views);
  const shared = views.credentials.list().filter((one) => one.shared && !one.revoked);
  const chosen = shared.find((one) => one.client_id === callerClientId) ?? shared[0];
  if (chosen === undefined) {
    throw new ArcticError(
      'NOT_FOUND',
      'the shared credential of this cluster was revoked; create another one with: arctic credentials create',
    );
  }
  return chosen;
}
