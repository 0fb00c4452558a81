/** Wires the executor of commands, and the parts that issue commands by themselves. */

import { createAnnouncement, isHeard } from '../commands/announcement.ts';
import { createExecutor } from '../commands/execute.ts';
import { createHeldExecutor } from '../commands/held-executor.ts';
import { createLicenseWatch } from '../commands/license-watch.ts';
import { createUplinkAnnouncement } from '../commands/uplink-announcement.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Core } from './core.ts';
import type { Enforcement } from './enforcement.ts';
import type { Peering } from './peering.ts';

export type Decisions = ReturnType<typeof wireDecisions>;

export function wireDecisions(
  core: Core,
  { gossip, location, uplinks, advertise }: Peering,
  { networks, formerNetworks }: Pick<Enforcement, 'networks' | 'formerNetworks'>,
) {
  const { settings, logger, undo, writerClock: clock, random, ids, version } = core;
  const { identity, log, projections, views, licenseTrust, isClone } = core;
  const executor = createHeldExecutor(
    createExecutor({
      log,
      views,
      clock,
      ids,
      random,
      localPeer: identity.peerId,
      networks,
      remembered: formerNetworks,
    }),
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
  const isActive = (peer: PeerId) => location.isConfirmed() && gossip.observed(peer).state === 'active';
  const announcement = createAnnouncement(
    {
      peerId: identity.peerId,
      version,
      scheme: 'https',
      ports: settings.advertisePorts,
      advertised: settings.advertiseAddress === undefined ? undefined : advertise(),
    },
    {
      clock,
      ids,
      log,
      views,
      executor,
      isActive,
      onError: (error) =>
        logger.error({ err: error }, 'could not announce the address and version of this host'),
    },
  );
  const addresses = createUplinkAnnouncement({
    clock,
    self: () => views.peers.get(identity.peerId),
    uplinks: uplinks.state,
    append(events) {
      if (gossip.holdReason() !== undefined || !isHeard(views, identity.peerId, isActive)) return false;
      try {
        core.record(events);
        return true;
      } catch (err) {
        logger.debug({ err }, 'could not announce the addresses of the uplinks');
        return false;
      }
    },
  });
  return {
    executor,
    announcement: {
      start(): void {
        announcement.start();
        uplinks.onChanged(addresses.review);
        projections.bus.on('changed', (name) => name === 'peers' && addresses.review());
        addresses.review();
      },
      stop(): void {
        announcement.stop();
        addresses.stop();
      },
    },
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
