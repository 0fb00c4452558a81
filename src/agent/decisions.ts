/** Wires the executor of commands, and the parts that issue commands by themselves. */

import { createAnnouncement } from '../commands/announcement.ts';
import { createExecutor } from '../commands/execute.ts';
import { createHeldExecutor } from '../commands/held-executor.ts';
import { createLicenseWatch } from '../commands/license-watch.ts';
import type { Core } from './core.ts';
import type { Peering } from './peering.ts';

export type Decisions = ReturnType<typeof wireDecisions>;

export function wireDecisions(core: Core, { gossip, location, scheme, advertise }: Peering) {
  const { settings, logger, undo, writerClock: clock, random, ids, version } = core;
  const { identity, log, projections, views, licenseTrust, isClone } = core;
  const executor = createHeldExecutor(
    createExecutor({ log, views, clock, ids, random, localPeer: identity.peerId }),
    gossip.requireAppendable,
    isClone.current,
  );
  const licenseWatch = createLicenseWatch({
    clock,
    ids,
    log,
    views,
    executor,
    onError: (error) => logger.error({ err: error }, 'could not record the state of the license'),
  });
  const announcement = createAnnouncement(
    {
      peerId: identity.peerId,
      version,
      scheme,
      ports: settings.advertisePorts,
      advertised: settings.advertiseAddress === undefined ? undefined : advertise(),
    },
    {
      clock,
      ids,
      log,
      views,
      executor,
      isActive: (peer) => location.isConfirmed() && gossip.observed(peer).state === 'active',
      onError: (error) =>
        logger.error({ err: error }, 'could not announce the address and version of this host'),
    },
  );
  return {
    executor,
    announcement,
    watchLicense(): void {
      licenseWatch.start();
      undo.add('license watch', () => licenseWatch.stop());
      undo.add(
        'trust roots',
        licenseTrust.watch(() =>
          log.writes.whenFree(() => {
            projections.reconsiderLicenses();
            licenseWatch.refresh();
          }),
        ),
      );
    },
  };
}
