/** The parts that all others use: identity, log, projections and kernel. */

import { join } from 'node:path';
import type { Logger } from 'pino';
import { Registry } from 'prom-client';
import type { Actor, AnyNewEvent } from '../../events/envelope.ts';
import { openLog } from '../../events/log/log.ts';
import { clockBetweenWrites } from '../../events/log/write-queue.ts';
import { createProjections } from '../../projections/runner.ts';
import { observed } from '../desired-state/observed.ts';
import { judgeKernel } from '../host/kernel-check.ts';
import { createHostWatch } from '../host/watch.ts';
import { createLicenseTrust, requireSoundLicense } from '../identity/license-trust.ts';
import { createRecoveryToken } from '../identity/recovery-token.ts';
import { loadTrustRoots } from '../identity/trust-roots.ts';
import type { Settings } from '../settings.ts';
import { readVersion } from '../version.ts';
import { createIds, newCorrelationId, newEventId } from '../vocabulary/ids.ts';
import { createActivity } from './activity.ts';
import { loadCertificate } from './certificate.ts';
import { createDamper } from './damper.ts';
import { loadIdentity } from './identity.ts';
import type { Platform } from './platform.ts';
import { createNumberStore } from './saved-numbers.ts';
import type { Unwinding } from './unwinding.ts';

const SYSTEM: Actor = { kind: 'system', id: null, address: null };

export type Core = Awaited<ReturnType<typeof openCore>>;

export async function openCore(
  platform: Platform,
  settings: Settings,
  logger: Logger,
  undo: Unwinding,
  verify: 'tail' | 'full',
) {
  const { clock, random } = platform;
  const version = readVersion();
  const addon = platform.loadAddon();
  const relay = platform.loadRelayAddon();
  const ids = createIds({ clock, random });
  const registry = new Registry();
  undo.add('metrics of the process', platform.measureProcess(registry, clock));

  const logPath = join(settings.dataDir, 'arctic.db');
  const identity = loadIdentity(settings, logPath, logger, { clock, random });
  const log = openLog(
    { path: logPath, origin: identity.peerId, verify },
    {
      signer: identity,
      clock,
      random,
      connect: platform.openDatabase,
      onError: (error) => logger.error({ err: error }, 'background work on the log failed'),
    },
  );
  undo.add('log', () => log.close());
  const writerClock = clockBetweenWrites(clock, log.writes);
  const rootsPath = join(settings.configDir, 'trust-roots');
  const trustRoots = () => loadTrustRoots(rootsPath);
  const licenseTrust = createLicenseTrust({ trustRoots, log, clock });
  const projections = createProjections(
    { localPeer: identity.peerId },
    {
      log,
      clock,
      trusts: licenseTrust.trusts,
      numbers: createNumberStore(log, (err) => logger.warn({ err }, "could not save the kernel's numbers")),
      onSnapshotProblem: (reason) => logger.warn({ reason }, 'snapshot of the projections'),
    },
  );
  projections.start();
  undo.add('projections', () => {
    projections.stop();
    // In the same tick, so that no command decides on views that have stopped.
    log.close();
  });
  const { views } = projections;

  requireSoundLicense(views, trustRoots);

  const recovery = createRecoveryToken(join(settings.configDir, 'recovery.token'), random);
  /** Set by location.ts. A clone writes no event. */
  const isClone = observed(false);
  const record = (events: readonly AnyNewEvent[]): void => {
    if (!isClone.current()) log.append(events, { actor: SYSTEM, correlationId: newCorrelationId(ids) });
  };
  const damper = createDamper({
    clock: writerClock,
    log,
    newId: () => newEventId(ids),
    append: record,
    onError: (error) => logger.warn({ err: error }, 'could not record flapping'),
  });

  const kernel = platform.createKernel({ addon });
  await undo.start('kernel', kernel);
  const host = createHostWatch({ kernel, clock, logger });
  await undo.start('watch of the host', host);
  const kernelFacts = await judgeKernel(settings, kernel, host.current(), logger);

  return {
    platform,
    settings,
    logger,
    undo,
    clock,
    random,
    version,
    addon,
    relay,
    atlas: relay.relayAtlas(),
    ids,
    registry,
    identity,
    log,
    rootsPath,
    trustRoots,
    licenseTrust,
    projections,
    views,
    recovery,
    tls: loadCertificate(settings, { clock, logger }),
    isClone,
    record,
    writerClock,
    damper,
    activity: createActivity(clock, log),
    kernel,
    host,
    kernelFacts,
  };
}
