/** Wires the measurements to the counters of the engines and the kernel. */

import { join } from 'node:path';
import { listedKeys } from '../../projections/access/listing.ts';
import type { DesiredFirewall } from '../../projections/desired/contract.ts';
import { findRoute } from '../../projections/desired/find-route.ts';
import { hostCidr } from '../../projections/desired/local-networks.ts';
import { memoLast } from '../../projections/desired/memo.ts';
import { otherBranch, tableOf } from '../../projections/sites/table.ts';
import type { DirectPaths } from '../direct/contract.ts';
import type { TproxyConfig, TproxyService } from '../engines/tproxy/contract.ts';
import { createAccessCounts } from '../measurements/access/counts.ts';
import type { Measurements, Side } from '../measurements/contract.ts';
import { createMeasurements } from '../measurements/measurements.ts';
import { findLoggedFlows } from '../reconcilers/firewall/flow-verdicts.ts';
import type { Cidr, RouteKey, ServiceId } from '../vocabulary/brand.ts';
import type { Core } from './core.ts';
import type { Engines } from './engines.ts';

/** Call it before the engines start, so that the last reading has the bytes that they carry while they stop. */
export function wireMeasurements(core: Core) {
  const { platform, settings, logger, undo, clock, identity, log, views, kernel } = core;
  let stop = async (): Promise<void> => {};
  undo.add('measurements', () => stop());

  return {
    start(
      { engine, counts }: Engines,
      firewall: () => Promise<DesiredFirewall>,
      direct: Pick<DirectPaths, 'noteTraffic' | 'noteCarried'>,
    ): Measurements {
      // This run has not recorded its own start yet.
      const [[lastStart] = []] = log.pages(
        { types: ['agent.started'], stream: 'local', limit: 1 },
        { reverse: true },
      );
      const endAt = (side: Side) => (service: TproxyService) =>
        [service.serviceId, { side, peerId: service.peerId, limitBits: service.limitBitsPerSecond }] as const;
      const endsOf = memoLast(
        ({ entries, exits }: TproxyConfig) =>
          new Map([...entries.map(endAt('entry')), ...exits.map(endAt('exit'))]),
      );
      /** The route of a direct path stands for that of the connection to the hub. */
      function onConnection(route: ReturnType<typeof findRoute>) {
        const id = route && core.projections.hostViews.services.get(route.service_id)?.counts_for;
        const [own] = (id && views.connections().byId.get(id)?.routes) || [];
        return route && own ? { ...route, key: own.key, service_id: own.service_id } : route;
      }
      const keys = () => listedKeys(views);
      let searched = '';
      async function takeRunning() {
        const logging = views.accessRules().flatMap(({ key, log_only }) => (log_only ? key : []));
        const added = logging.filter((key) => !searched.includes(key));
        if (added.length === 0) return [];
        const found = await findLoggedFlows(kernel, await firewall());
        searched = logging.join();
        return found.filter(({ key }) => added.includes(key));
      }
      const measurements = createMeasurements(
        {
          path: join(settings.dataDir, 'measurements.db'),
          peerId: identity.peerId,
          clientDays: settings.clientHistoryDays,
        },
        {
          clock,
          logger,
          counts: {
            async take() {
              const counted = await counts.take();
              for (const { peerId } of counted.services) direct.noteCarried(peerId);
              return counted;
            },
          },
          relay: { stats: engine.counters },
          endOf: (id) => endsOf(engine.configured()).get(id),
          async routeFinder() {
            const { classes: now } = await firewall();
            return (client, server, traffic) => onConnection(findRoute(now, client, server, traffic));
          },
          farSiteOf: (cidr) =>
            otherBranch(views, core.identity.peerId, tableOf(views.sites()).ownerOf(cidr)?.id),
          onFarTraffic: direct.noteTraffic,
          isLive: (key) =>
            (views.routes.get(key as RouteKey) ?? views.services.get(key as ServiceId)) !== undefined,
          access: {
            keys,
            take: createAccessCounts({ clock, nft: kernel.nft, relay: engine, keys, takeRunning }),
            isKnown: (client) => tableOf(views.sites()).siteAround(hostCidr(client) as Cidr) !== undefined,
          },
          lastStart: lastStart && log.recordedAt(lastStart.position),
          freeBytes: () => platform.freeBytes(settings.dataDir),
        },
      );
      void measurements.start();
      stop = measurements.stop;
      // A relay that has stopped counts no connections.
      undo.add('last reading of the relay', measurements.read);
      return measurements;
    },
  };
}
