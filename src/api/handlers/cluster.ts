import type { Static } from 'typebox';
import { actorName } from '../../../events/text/describe.ts';
import { namesIn } from '../../../projections/names.ts';
import {
  decideAcquireLock,
  decideInitCluster,
  decideReleaseLock,
  LOCK_DEFAULT_MS,
  liveLock,
} from '../../commands/cluster.ts';
import { notBootstrapped } from '../../commands/gate.ts';
import type { RewindCommand } from '../../gossip/contract.ts';
import { evaluate } from '../../health/evaluate.ts';
import { signCertificate } from '../../identity/certificate-proof.ts';
import { factsOf } from '../conditions.ts';
import { type ApiContext, type App, actorOf, commandOf, emptyBody } from '../context.ts';
import { conditionResource, licenseResource, lockResource, peerStatus } from '../resources.ts';
import {
  AcquireLockBody,
  ClusterStatusQuery,
  InitBody,
  RewindBody,
  RewindQuery,
} from '../schemas/cluster.ts';
import { overUplinks } from '../traffic/paths.ts';
import { resumptionOf } from '../traffic/traffic.ts';

/** How long `cluster sync` waits for the gossip round; the round itself goes on. */
const SYNC_TIMEOUT_MS = 10_000;
const MAX_DROPPED = 100;

export function clusterEndpoints(app: App, context: ApiContext): void {
  const { views, executor, identity, options, log, projections, clock } = context;

  /** Anybody may ask, so each certificate is signed once. */
  const signatures = new WeakMap<object, string>();
  const certificateSignature = () =>
    signatures.getOrInsertComputed(context.certificate(), () =>
      signCertificate(identity, context.certificate().fingerprint256),
    );

  app.get('/v1/cluster/identity', () => {
    const license = views.license();
    const { cluster_id } = views.cluster();
    if (license === undefined || cluster_id === undefined) throw notBootstrapped();
    return {
      peer_id: identity.peerId,
      public_key: Buffer.from(identity.publicKey).toString('base64'),
      license_id: license.license_id,
      cluster_id,
      version: `v${options.version.replace(/^v/, '')}`,
      certificate_signature: certificateSignature(),
    };
  });

  app.get('/v1/cluster/status', { schema: { querystring: ClusterStatusQuery } }, ({ query }) => {
    const cluster = views.cluster();
    return {
      cluster_id: cluster.cluster_id,
      customer_id: cluster.customer_id,
      name: cluster.name,
      description: cluster.description,
      created_at: cluster.created_at,
      peer_id: identity.peerId,
      version: options.version,
      license_state: licenseResource(context).state,
      log_head: log.head,
      projection_digest: projections.digest(),
      lock: lockResource(liveLock(views, clock.now())),
      joining_through: context.peerSide.joiningThrough(),
      conditions: evaluate(factsOf(context)).findings.map(conditionResource),
      peers: views.peers
        .list()
        .map((peer) => peerStatus(context, peer))
        .filter(({ is_local, state }) => !query.brief || is_local || state === 'unreachable')
        .map((peer) => ({ ...peer, ...overUplinks(context.paths, peer.id) })),
      resumption: resumptionOf(context.traffic.stats()),
    };
  });

  app.post('/v1/cluster/sync', async () => {
    // Both go on if one fails: an unreachable peer must not keep the kernel from being put right.
    const outcomes = await Promise.allSettled([
      context.peerSide.sync(SYNC_TIMEOUT_MS),
      context.reconcilers.sync(),
    ]);
    for (const outcome of outcomes) {
      if (outcome.status === 'rejected')
        context.logger.warn({ err: outcome.reason }, 'a part of cluster sync failed');
    }
    return { triggered: true };
  });

  app.post('/v1/cluster/init', { preValidation: emptyBody, schema: { body: InitBody } }, (request) => {
    executor.execute(commandOf(request), (now, at) =>
      decideInitCluster(now, request.body.force ?? false, at),
    );
    return { cluster_id: views.cluster().cluster_id, initialised: true };
  });

  app.post('/v1/cluster/resume', (request) => {
    const { actor, correlationId, reason } = commandOf(request);
    return { resumed: context.peerSide.resume({ actor, correlationId, reason }) };
  });

  const rewindOf = ({ members, repeat = true, approved }: Static<typeof RewindBody>): RewindCommand => ({
    who: members ? 'members' : 'host',
    repeat,
    approved,
  });

  app.get('/v1/cluster/rewind', { schema: { querystring: RewindQuery } }, (request) =>
    context.peerSide.planRewind(rewindOf(request.query)),
  );

  app.post('/v1/cluster/rewind', { preValidation: emptyBody, schema: { body: RewindBody } }, (request) => {
    const { actor, correlationId, reason } = commandOf(request);
    const rewound = context.peerSide.rewind(rewindOf(request.body), { actor, correlationId, reason });
    const own = rewound.aside === null ? [] : rewound.changes;
    const dropped = own.slice(0, MAX_DROPPED).map(({ text }) => text);
    return { ...rewound, dropped, unlisted: own.length - dropped.length };
  });

  const lockAnswer = () => {
    const lock = lockResource(liveLock(views, clock.now()));
    return { locked: lock !== null, lock };
  };

  app.get('/v1/cluster/lock', lockAnswer);

  app.post(
    '/v1/cluster/lock',
    { preValidation: emptyBody, schema: { body: AcquireLockBody } },
    (request, reply) => {
      const { purpose, holder, ttl_seconds } = request.body;
      executor.execute(commandOf(request), (now, at) =>
        decideAcquireLock(
          now,
          {
            holder: holder ?? actorName(actorOf(request.caller), namesIn(now)),
            purpose: purpose ?? 'cluster lock',
            ttlMs: ttl_seconds === undefined ? LOCK_DEFAULT_MS : ttl_seconds * 1_000,
          },
          at,
        ),
      );
      return reply.code(201).send(lockAnswer());
    },
  );

  app.delete('/v1/cluster/lock', (request, reply) => {
    executor.execute(commandOf(request), (now, at) => decideReleaseLock(now, at));
    return reply.code(204).send();
  });
}
