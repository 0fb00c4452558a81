/** Records the refused changes and failed sign-ins of known credentials as local events, within bounds. */
import type { FastifyRequest } from 'fastify';
import type { Logger } from 'pino';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { AppendContext, Log } from '../../../events/log/contract.ts';
import { isId } from '../../../events/text/describe.ts';
import type { ClientId } from '../../vocabulary/brand.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { isDryRun } from '../../vocabulary/dry-run.ts';
import type { ArcticError } from '../../vocabulary/errors.ts';
import { createRateLimit } from '../limits/rate-limit.ts';

/** The change was not allowed. A request that is malformed, or at odds with the state, is its sender's mistake and is not recorded. */
const NOT_ALLOWED: ReadonlySet<ArcticError['code']> = new Set([
  'FORBIDDEN',
  'CLUSTER_LOCKED',
  'LICENSE_READ_ONLY',
  'CANNOT_REVOKE_CURRENT',
] as const);
/** Refused changes of one credential: ten at once, then ten an hour. */
const REFUSALS = { burst: 10, perSecond: 10 / 3_600, maxKeys: 10_000 } as const;
/** Failed sign-ins of one credential for one reason: one a minute. */
const FAILURES = { burst: 1, perSecond: 1 / 60, maxKeys: 10_000 } as const;
/**
 * Failed sign-ins that are recorded after each use of a credential. A client id is no secret, so a bound by time would let a
 * stranger grow the log for ever. Only the holder of the secret renews this bound, at most once an hour.
 */
const FAILURES_PER_USE = 3;
const RETRY_MS = 60_000;

export interface Refusals {
  /** Takes any error of a request, and records it if a credential was refused a change. */
  noteRefusal(request: FastifyRequest, refusal: ArcticError): void;
  noteFailedSignIn(request: FastifyRequest, client: ClientId, reason: 'wrong secret' | 'revoked'): void;
  /** Records the counts that still wait, as far as a stranger cannot have caused too many. */
  stop(): void;
}

/** The last of some attempts that have no event yet. */
interface Attempt {
  readonly event: Extract<AnyNewEvent, { type: 'credential.refused' | 'credential.sign_in_failed' }>;
  readonly by: AppendContext;
}

export function createRefusals(deps: {
  readonly clock: Clock;
  readonly log: Log;
  readonly logger: Logger;
}): Refusals {
  const { clock, log, logger } = deps;
  const rates = {
    'credential.refused': createRateLimit(REFUSALS, { clock }),
    'credential.sign_in_failed': createRateLimit(FAILURES, { clock }),
  };
  /** At most three entries for each credential. */
  const waiting = new Map<string, Attempt & { readonly attempts: number }>();
  let cancelRetry: (() => void) | undefined;

  /** Asks the log, so that a restart does not renew the bound. */
  function isExhausted({ event }: Attempt): boolean {
    if (event.type !== 'credential.sign_in_failed') return false;
    const types = ['credential.used', event.type];
    const filter = { entity: event.entity, stream: 'local', types, limit: 2 * FAILURES_PER_USE } as const;
    let failures = 0;
    for (const { type, data } of log.pages(filter, { reverse: true }).next().value ?? []) {
      if (type !== 'credential.sign_in_failed') break;
      if (data.reason === event.data.reason) failures += 1;
    }
    return failures >= FAILURES_PER_USE;
  }

  function record(key: string, stopping = false): void {
    const attempt = waiting.get(key);
    if (attempt === undefined) return;
    const { event, by, attempts } = attempt;
    try {
      if (isExhausted(attempt) || (!stopping && rates[event.type].take(key) > 0)) return;
      waiting.delete(key);
      // Not through the executor, which refuses a credential that was revoked meanwhile.
      log.append([{ ...event, data: { ...event.data, attempts } } as AnyNewEvent], by);
    } catch (error) {
      waiting.delete(key);
      logger.warn(
        { err: error, client_id: event.entity, attempts },
        'a refusal was not recorded as an event',
      );
    }
  }

  function retry(): void {
    cancelRetry = waiting.size === 0 ? undefined : clock.after(RETRY_MS, retry);
    for (const key of waiting.keys()) log.writes.whenFree(() => record(key));
  }

  function note(key: string, attempt: Attempt): void {
    log.writes.whenFree(() => {
      waiting.set(key, { ...attempt, attempts: (waiting.get(key)?.attempts ?? 0) + 1 });
      record(key);
      if (waiting.size > 0) cancelRetry ??= clock.after(RETRY_MS, retry);
    });
  }

  const requestOf = ({ caller, id }: FastifyRequest, client: ClientId | null): AppendContext => ({
    actor: { kind: client === null ? 'system' : 'client', id: client, address: caller.address },
    correlationId: id,
  });

  return {
    noteRefusal(request, { code }) {
      const { method } = request;
      const client = request.caller?.clientId;
      // A limited member can create credentials, each of which would have its own bound.
      if (
        client == null ||
        request.caller.kind === 'site' ||
        method === 'GET' ||
        method === 'HEAD' ||
        isDryRun(request.routeOptions.url ?? '') ||
        !NOT_ALLOWED.has(code)
      )
        return;
      const data = { method, path: pathOf(request), code, attempts: 1 };
      note(client, {
        event: { type: 'credential.refused', entity: client, data },
        by: requestOf(request, client),
      });
    },
    noteFailedSignIn(request, client, reason) {
      const { address } = request.caller;
      logger.info({ client_id: client, reason, address, request_id: request.id }, 'a sign-in failed');
      note(`${client} ${reason}`, {
        event: { type: 'credential.sign_in_failed', entity: client, data: { reason, attempts: 1 } },
        // The sender has not proved to be this client.
        by: requestOf(request, null),
      });
    },
    stop() {
      cancelRetry?.();
      for (const key of waiting.keys()) record(key, true);
      waiting.clear();
    },
  };
}

function pathOf({ routeOptions, params }: FastifyRequest): string {
  return (routeOptions.url ?? '').replaceAll(/:(\w+)/g, (placeholder, name: string) => {
    const value = String(Object(params)[name]);
    return isId(value) || /^\d{1,15}$/.test(value) ? value : placeholder;
  });
}
