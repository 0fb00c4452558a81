import type { X509Certificate } from 'node:crypto';
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox';
import type {
  FastifyBaseLogger,
  FastifyInstance,
  FastifyRequest,
  RawReplyDefaultExpression,
  RawRequestDefaultExpression,
  RawServerDefault,
} from 'fastify';
import type { Actor } from '../../events/envelope.ts';
import type { Log, LogReader } from '../../events/log/contract.ts';
import type { Directory } from '../../projections/history/directory.ts';
import type { Projections } from '../../projections/runner.ts';
import type { Views } from '../../projections/views.ts';
import type { CommandRequest, Site } from '../commands/execute.ts';
import type { Scope } from '../commands/scopes.ts';
import type { Tokens } from '../identity/tokens.ts';
import { atOnce, type Work } from '../scheduling/slices.ts';
import type { ClientId } from '../vocabulary/brand.ts';
import { isDryRun } from '../vocabulary/dry-run.ts';
import type { CredentialUse } from './auth/credential-use.ts';
import type { SeriesLimit } from './auth/member-metrics.ts';
import type { Refusals } from './auth/refusals.ts';
import type { Revocations } from './auth/revocations.ts';
import { expectedOf, fenceOf, givenReason, idempotencyOf } from './http/preconditions.ts';
import type { HeldBytes } from './limits/held-bytes.ts';
import type { AskPast } from './past/questions.ts';
import type { ApiDeps, ApiOptions } from './ports.ts';
import type { WaitingHosts } from './waiting-hosts.ts';

/** Who sent a request, settled before its body is read. */
export interface Caller {
  /** `site`: a limited member, for its own operator. */
  readonly kind: 'client' | 'recovery' | 'site' | 'anonymous';
  readonly site?: Site;
  readonly clientId: ClientId | null;
  readonly scopes: readonly Scope[];
  /** When the token ends, milliseconds since the epoch; null without one. */
  readonly expiresAt: number | null;
  /** Source IP address; behind a forwarding member, that of the first hop. */
  readonly address: string;
}

import { isWriteBack } from './http/write-back.ts';

declare module 'fastify' {
  interface FastifyRequest {
    caller: Caller;
    /** Gossip has found the sender to be a member. */
    isProvenPeer: boolean;
  }
  interface FastifySchema {
    /** Keeps the route out of the OpenAPI document. */
    hide?: boolean;
    /** Media type of the body; JSON by default. */
    consumes?: string;
  }
}

export type App = FastifyInstance<
  RawServerDefault,
  RawRequestDefaultExpression,
  RawReplyDefaultExpression,
  FastifyBaseLogger,
  TypeBoxTypeProvider
>;

/** What every plugin of the API gets. */
export interface ApiContext extends ApiDeps {
  readonly options: ApiOptions;
  readonly views: Views;
  readonly directory: Directory;
  readonly askPast: AskPast;
  readonly tokens: Tokens;
  readonly revocations: Revocations;
  /** The one that the API serves now. */
  certificate(): X509Certificate;
  readonly credentialUse: CredentialUse;
  readonly refusals: Refusals;
  /** One bound for all that arrives of senders who have proved nothing yet. */
  readonly heldBytes: HeldBytes;
  readonly seriesLimit: SeriesLimit;
  readonly waitingHosts: WaitingHosts;
}

/** All that the questions about the past need. A copied database has it too (offline.ts). */
export interface LogContext extends Pick<ApiContext, 'clock' | 'views' | 'directory' | 'askPast'> {
  readonly log: LogReader & Pick<Log, 'indexed'>;
  readonly projections: Pick<Projections, 'history' | 'explainConflict' | 'contestedFields'>;
}

export function actorOf({ kind, clientId, site, address }: Caller): Actor {
  if (kind === 'site')
    return { kind: clientId === null ? 'peer' : 'client', id: clientId ?? site?.id ?? null, address };
  return { kind: kind === 'anonymous' ? 'system' : kind, id: clientId, address };
}

/** The conditions a request puts on its command. If-Match is compared with `entity` and its `parts`. */
export const commandOf = (request: FastifyRequest, entity?: string, parts = ''): CommandRequest =>
  atOnce(readingCommand(request, entity, parts));

/** The same for a body of any size. */
export function* readingCommand(request: FastifyRequest, entity?: string, parts = ''): Work<CommandRequest> {
  return {
    actor: actorOf(request.caller),
    correlationId: request.id,
    ...(yield* idempotencyOf(request, [request.caller.kind, actorOf(request.caller).id])),
    expected: expectedOf(request, entity, parts),
    isWriteBack: isWriteBack(request),
    fence: fenceOf(request),
    site: request.caller.site,
    covers: (request.body as { readonly covers?: readonly string[] } | undefined)?.covers,
    reason: givenReason(request),
    dryRun: isDryRun(request.routeOptions.url ?? ''),
  };
}

/** `preValidation` of a POST that may come without a body. */
export const emptyBody = async (request: { body: unknown }): Promise<void> => {
  request.body ??= {};
};

export const etag = (version: number, parts = ''): string => `"${version}${parts}"`;
