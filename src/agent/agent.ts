/** The composition root: makes the parts, starts them in order and stops them in reverse. It decides nothing. */

import { release } from 'node:os';
import type { Logger } from 'pino';
import type { Cut } from '../../events/log/contract.ts';
import { GREETINGS } from '../gossip/parameters.ts';
import { isEphemeral } from '../health/volume.ts';
import { prepareDirectories } from '../host/requirements.ts';
import { createSharedAddressWatch } from '../host/shared-address-watch.ts';
import { takeBack } from '../identity/take-back.ts';
import { loadFault } from '../installation.ts';
import type { Settings } from '../settings.ts';
import { prepareMarks } from './alive-mark.ts';
import { wireApi } from './api.ts';
import { createConditionWatch } from './condition-watch.ts';
import { type Core, openCore } from './core.ts';
import { wireDecisions } from './decisions.ts';
import type { DescriptorStore } from './descriptor-store.ts';
import { type Direct, wireDirectPaths } from './direct-paths.ts';
import { wireEnforcement } from './enforcement.ts';
import { startEngines } from './engines.ts';
import { wireFallbacks } from './fallbacks.ts';
import { wireHandover } from './handover.ts';
import { wireMeasurements } from './measurements.ts';
import { createPair, type Pair } from './pair.ts';
import { wirePaths } from './paths.ts';
import { wirePeering } from './peering.ts';
import type { Platform } from './platform.ts';
import { createRetirement } from './retirement.ts';
import { createRuleExpiry } from './rule-expiry.ts';
import { createRunRecord } from './run-record.ts';
import { createSafeDefaults } from './safe-defaults.ts';
import { wireSilences } from './silences.ts';
import { createTimeWatch } from './time-watch.ts';
import { Unwinding } from './unwinding.ts';

export interface StartOptions {
  /** How much of the event log is verified first; default `tail`. */
  readonly verify?: 'tail' | 'full';
  /** Keeps connections through a restart. Without it a stop resets them. */
  readonly store?: DescriptorStore | undefined;
  /** See `MachineDeps.rewind`. */
  readonly rewind?: (cut: Cut) => string;
}

export interface RunningAgent {
  stop(reason: string, options?: { readonly handsOver: boolean }): Promise<void>;
}

/** Starts every part of the agent. Throws an ArcticError that says what is wrong; then nothing is left running. */
export async function startAgent(
  platform: Platform,
  settings: Settings,
  logger: Logger,
  options: StartOptions = {},
): Promise<RunningAgent> {
  platform.requireNetAdmin();
  // First, because every later step may fail.
  if (!settings.observeOnly)
    await platform.loadGuard(settings).catch((error: unknown) => {
      if (loadFault(error) !== undefined) throw error;
      logger.warn({ err: error }, 'could not load the saved guard');
    });
  takeBack(settings);
  prepareDirectories(settings);
  if (isEphemeral(settings.dataDir))
    logger.warn(
      { path: settings.dataDir },
      'DATA_DIR is not on a volume, so the next container is a new peer',
    );
  const undo = new Unwinding(logger);
  try {
    return await assemble(platform, settings, logger, undo, options);
  } catch (error) {
    await undo.run();
    throw error;
  }
}

function countExits({ views, identity }: Core): number {
  const entering = views.services.list().filter(({ source_peer_id }) => source_peer_id === identity.peerId);
  return new Set(entering.map(({ target_peer_id }) => target_peer_id)).size;
}

async function assemble(
  platform: Platform,
  settings: Settings,
  logger: Logger,
  undo: Unwinding,
  options: StartOptions,
): Promise<RunningAgent> {
  const core = await openCore(platform, settings, logger, undo, options.verify ?? 'tail');
  const fitHeap = () => platform.boundHeapGrowth(countExits(core));
  core.projections.bus.on('changed', (name) => name === 'services' && fitHeap());
  fitHeap();
  const peering = await wirePeering(core, options);
  const handover = wireHandover(core, options.store);
  const measuring = wireMeasurements(core);
  const engines = await startEngines(core, peering, handover);
  const direct: Direct = wireDirectPaths(core, peering, engines, {
    record: (events) => enforcement.record(events),
    applied: () => enforcement.applied(),
    detours: () => enforcement.failover.inForce(),
  });
  const measurements = measuring.start(engines, () => enforcement.firewall(), direct);
  const enforcement = wireEnforcement(core, peering, engines, handover, direct, (exit) =>
    paths.freshTo(exit),
  );
  const decisions = wireDecisions(core, peering, enforcement);
  const paths: ReturnType<typeof wirePaths> = wirePaths(core, peering, engines, enforcement.record);
  wireFallbacks(core, peering, engines, enforcement.record);
  const silences = wireSilences(core, peering, engines, enforcement.record);
  const pair: Pair = createPair({
    ...core,
    gossip: peering.gossip,
    detours: enforcement.failover.inForce,
    address: () => sharedAddress.current(),
  });
  const api = wireApi(core, peering, engines, enforcement, decisions, measurements, paths, pair, direct);

  const { identity, version, damper } = core;
  const run = createRunRecord(prepareMarks(settings, identity.peerId), {
    ...core,
    isRecorded: enforcement.isRecorded,
    traffic: core.activity.trafficAt,
  });
  const conditions = createConditionWatch({
    ...core,
    host: identity.peerId,
    facts: api.facts,
    onEvaluated: (facts, findings) => api.reporter.review(facts, findings) && peering.gossip.announceReport(),
    isIdle: core.activity.isIdle,
    record: enforcement.record,
    recordAtOnce: core.record,
  });
  peering.gossip.serveReport(api.reporter);
  core.log.subscribe(conditions.wake);
  enforcement.onLanChanged(conditions.hurry);
  const sharedAddress = createSharedAddressWatch({
    ...core,
    site: () => core.views.sites().get(core.views.peers.get(identity.peerId)?.site_id),
    isActive: () => core.views.peers.get(identity.peerId)?.is_active_gateway === true,
    report: api.ownChanges.reportSharedAddress,
  });
  core.projections.bus.on('changed', (name) => name === 'peers' && sharedAddress.review());
  const time = createTimeWatch({
    ...core,
    record: enforcement.record,
    onResumed: peering.gossip.replaceKeys,
  });
  const recordStop = (reason: string): void => {
    time.stop(core.record);
    silences.stop();
    conditions.stop();
    damper.stop();
    run.stop(reason);
  };
  await undo.start('damper', damper);
  run.start({ version, node: process.version, kernel: release() }, settings.given);
  time.start();
  silences.start();
  try {
    const { port } = await undo.start('API', api);
    decisions.watchLicense();
    direct.resume();
    await enforcement.start();
    if (countExits(core) > GREETINGS) await enforcement.awaitFirstPasses();
    await peering.start(engines.engine);
    await undo.start('announcement', decisions.announcement);
    await undo.start('failover', enforcement.failover);
    if (!settings.observeOnly) await undo.start('direct paths', direct);
    await undo.start('watch of the paths', paths);
    await undo.start('watch of the shared address', sharedAddress);
    await undo.start('watch of the pair', pair);
    await undo.start('safe defaults', createSafeDefaults(core, api.ownChanges.makeSafe));
    await undo.start('retirement of stored connections', createRetirement(core, decisions.executor));
    await undo.start('expiry of access rules', createRuleExpiry(core, decisions.executor));
    conditions.start();
    logger.info({ version, peer_id: identity.peerId, port }, 'the agent is running');
  } catch (error) {
    recordStop(`the start failed: ${error instanceof Error ? error.message : String(error)}`);
    throw error;
  }

  return {
    async stop(reason, { handsOver } = { handsOver: true }) {
      logger.info({ reason }, 'stopping');
      recordStop(reason);
      if (handsOver) handover.allow();
      await undo.run();
      logger.info('stopped');
    },
  };
}
