import { CATALOGUE } from '../../events/catalogue.ts';
import type { Actor, AnyEvent, AnyNewEvent } from '../../events/envelope.ts';
import { isExplanation } from '../../events/explanation.ts';
import type { Log } from '../../events/log/contract.ts';
import { oneSettingEach } from '../../events/shared-settings.ts';
import type { ProtectedNetwork } from '../../projections/desired/contract.ts';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import type { Views } from '../../projections/views.ts';
import { atOnce, calling, type Work } from '../scheduling/slices.ts';
import type { ClientId, PeerId, RouteKey, ServiceId } from '../vocabulary/brand.ts';
import type { Clock, Random } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import type { Ids } from '../vocabulary/ids.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { dryRunOf } from './dry-run.ts';
import { requireBelonging, revokedCredential } from './gate.ts';
import { mayGrant, requiringOneOwner } from './network-owner.ts';
import { explained } from './reason.ts';
import { requireUpgradedMembers } from './release-gate.ts';
import { restating } from './restate.ts';
import { requireOwnFacts, requiringSiteRights } from './site-rights.ts';
import { blockEvents } from './sites/blocked.ts';

/** Who asks, and under which conditions. */
export interface CommandRequest {
  readonly actor: Actor;
  readonly correlationId: string;
  /** Makes the command happen once however often it is sent. Already scoped to the caller. */
  readonly idempotencyKey?: string | undefined;
  /** The key that v1.4.0 stored the same request under, so that a retry also works across an upgrade. */
  readonly formerKey?: string | undefined;
  /** The command is refused if another one was stored under a key with this prefix. */
  readonly exclusivePrefix?: string | undefined;
  /** The versions that the caller accepts (If-Match); CONFLICT when the entity has another. */
  readonly expected?: { readonly entity: string; readonly versions: readonly number[] } | undefined;
  /** The command repeats all values that its caller has read, and means only those that differ. */
  readonly isWriteBack?: boolean | undefined;
  /** Number of the cluster lock the caller holds. */
  readonly fence?: number | undefined;
  readonly site?: Site | undefined;
  /** The operator's reason, which is signed with the change. */
  readonly reason?: string | undefined;
  /** The sites and peers whose networks the command may overlap, by name or id. */
  readonly covers?: readonly string[] | undefined;
  /** The executor checks the command, appends nothing, and throws `DryRun`. */
  readonly dryRun?: boolean | undefined;
}

/** The limited member that asks. */
export interface Site {
  readonly id: PeerId;
  /** Takes so many events from its budget, or throws. */
  spend(events: number): void;
}

export interface Executed<Result> {
  /** What was appended, without its reason; empty when the command asked for what is already so. */
  readonly events: readonly AnyEvent[];
  /** What the decision says; undefined when an earlier request with the same idempotency key did it all. */
  readonly result: Result | undefined;
}

type Deciding<Result> = (views: Views, context: DecisionContext) => Work<Decision<Result>>;

export interface Executor {
  /**
   * Decides and appends in one tick, so nothing can come between what the decision saw and what it wrote. Refusals are
   * ArcticErrors; a log that cannot be written is UNAVAILABLE, and then nothing has changed.
   */
  execute<Result>(
    request: CommandRequest,
    decide: (views: Views, context: DecisionContext) => Decision<Result>,
  ): Executed<Result>;
  /** The same for a command of any size. Other writers wait until it ends; readers do not. */
  executeInSlices<Result>(request: CommandRequest, decide: Deciding<Result>): Promise<Executed<Result>>;
}

export function createExecutor(deps: {
  readonly log: Log;
  readonly views: Views;
  readonly clock: Clock;
  readonly ids: Ids;
  readonly random: Random;
  readonly localPeer: PeerId;
  readonly networks?: () => readonly LocalNetwork[];
  /** The protected networks that no site and no route of this host has now. */
  readonly remembered?: () => readonly ProtectedNetwork[];
}): Executor {
  const { log, views, clock, ids, random, localPeer } = deps;
  function* executing<Result>(request: CommandRequest, decide: Deciding<Result>): Work<Executed<Result>> {
    const { actor, correlationId, idempotencyKey, expected, fence, site } = request;
    // The request may have waited since its token was checked.
    const credential = actor.kind === 'client' ? views.credentials.get(actor.id as ClientId) : undefined;
    if (credential?.revoked) throw revokedCredential(views, localPeer, credential.client_id);
    try {
      const earlier = request.dryRun ? undefined : yield* recalling(log, request);
      if (earlier !== undefined) return { events: withoutReason(earlier), result: undefined };
      // Asked before the decision too: a command that changes nothing must still fail on a stale version.
      const expectedVersion = expected && {
        entity: expected.entity,
        version: log.entityVersion(expected.entity),
      };
      if (expected)
        requireVersion(expected, versionIn(views, expected.entity) ?? log.entityVersion(expected.entity));
      const context = {
        now: clock.now(),
        actor,
        localPeer,
        ids,
        fraction: () => random.fraction(),
        fence,
        networks: deps.networks?.() ?? [],
      };
      const decision = yield* decide(views, context);
      const { result, isAuthorized } = decision;
      const events = decision.events.flatMap(oneSettingEach);
      function* checkRights(some: readonly AnyNewEvent[]): Work {
        if (views.roles().ends.has(localPeer) && some.some(isShared)) requireBelonging(views, context);
        requireOwnFacts(views, localPeer, some);
        if (site !== undefined && !isAuthorized)
          yield* requiringSiteRights(views, site.id, some, context.now);
        requireUpgradedMembers(views, some);
      }
      // A caller that edits a version which it has read does not mean to overwrite changes that it has not seen.
      const written =
        request.isWriteBack || expected
          ? events
          : yield* restating(views, localPeer, { ...decision, events }, checkRights);
      if (written.length === 0 && !request.dryRun) return { events: [], result };
      yield* checkRights(events);
      const records = yield* concluding(views, events, site ? null : (request.covers ?? []), context);
      const transaction = explained(views, localPeer, written.concat(records), request.reason);
      if (request.dryRun) {
        const host = { id: localPeer, name: views.peers.get(localPeer)?.name ?? localPeer };
        throw yield* dryRunOf(views, events.concat(records), { host, networks: deps.remembered?.() ?? [] });
      }
      site?.spend(transaction.length);
      const appended = yield* log.appending(transaction, {
        actor,
        correlationId,
        ...(idempotencyKey === undefined ? {} : { idempotencyKey }),
        ...(expectedVersion === undefined ? {} : { expectedVersion }),
      });
      return { events: withoutReason(appended), result };
    } catch (error) {
      throw isDatabaseError(error) ? unavailable(error) : error;
    }
  }
  return {
    execute(request, decide) {
      log.writes.finishCurrent();
      return atOnce(executing(request, (now, context) => calling(() => decide(now, context))));
    },
    executeInSlices: (request, decide) => log.writes.run(executing(request, decide), 'last'),
  };
}

/** Checks the rules that hold for every command, and returns the events that follow from its own. */
export function* concluding(
  views: Views,
  events: readonly AnyNewEvent[],
  covers: readonly string[] | null,
  context: DecisionContext,
): Work<readonly AnyNewEvent[]> {
  const records = yield* blockEvents(views, context.localPeer, events);
  requireUpgradedMembers(views, records);
  if (events.some(mayGrant)) yield* requiringOneOwner(views, events, covers, context);
  return records;
}

const isShared = ({ type }: AnyNewEvent): boolean => CATALOGUE[type].stream === 'config';

const withoutReason = (events: readonly AnyEvent[]): readonly AnyEvent[] =>
  events[0] !== undefined && isExplanation(events[0]) ? events.slice(1) : events;

function* recalling(log: Log, { idempotencyKey, formerKey, exclusivePrefix }: CommandRequest) {
  if (idempotencyKey === undefined) return undefined;
  const earlier =
    (yield* log.recalling(idempotencyKey)) ??
    (formerKey === undefined ? undefined : yield* log.recalling(formerKey));
  if (earlier === undefined && exclusivePrefix !== undefined && log.recallsPrefix(exclusivePrefix))
    throw new ArcticError(
      'IDEMPOTENCY_KEY_REUSED',
      'nothing was changed: this Idempotency-Key was used with a different body. Send a new key.',
    );
  return earlier;
}

/** The version that the API shows. The log also counts the events that have no effect. */
const versionIn = (views: Views, id: string): number | undefined =>
  (
    views.services.get(id as ServiceId) ??
    views.routes.get(id as RouteKey) ??
    views.peers.get(id as PeerId) ??
    views.credentials.get(id as ClientId)
  )?.version;

function requireVersion({ entity, versions }: NonNullable<CommandRequest['expected']>, version: number) {
  if (versions.includes(version)) return;
  const difference =
    versions.length === 0 ? 'has a different ETag' : `is at version ${version}, not ${versions.join(' or ')}`;
  throw new ArcticError('CONFLICT', `${entity} ${difference}: it changed since you read it; read it again.`);
}

const isDatabaseError = (error: unknown): error is Error & { readonly code: string } =>
  error instanceof Error &&
  'code' in error &&
  typeof error.code === 'string' &&
  error.code.startsWith('SQLITE_');

const unavailable = (error: Error & { readonly code: string }) =>
  new ArcticError(
    'UNAVAILABLE',
    `the event log cannot be written (${error.code}: ${error.message}), so nothing was changed; check the disk of the data directory.`,
    [],
    { cause: error },
  );
