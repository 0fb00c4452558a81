/** Everything that the agent takes from its host. test/simulation/cluster gives it another one, in virtual time. */

import { hostname } from 'node:os';
import { openDatabase } from '../../events/log/schema.ts';
import { listen } from '../api/server.ts';
import { createTunnelEngine } from '../engines/iptun/engine.ts';
import { pathMtu } from '../engines/iptun/socket.ts';
import { createDataPlaneTries } from '../engines/reach/port-probes.ts';
import { createTunnelPort } from '../engines/reach/tunnel-port.ts';
import { createTproxyEngine } from '../engines/tproxy/engine.ts';
import { freeBytes, hostFacts } from '../health/host.ts';
import { loadGuard } from '../host/cleanup.ts';
import { requireNetAdmin } from '../host/requirements.ts';
import { createKernel } from '../kernel/kernel.ts';
import { openMarked } from '../kernel/marked-connector.ts';
import { loadAddon } from '../native/addon.ts';
import { loadRelayAddon } from '../native/relay/addon.ts';
import { systemClock, systemRandom } from '../vocabulary/clock.ts';
import { watchCertificate } from './certificate.ts';
import { holdGapTable } from './gap-keeper.ts';
import { boundHeapGrowth } from './heap.ts';
import { createPastThread } from './past-thread.ts';
import { measureProcess } from './process-metrics.ts';

export const LINUX = {
  clock: systemClock,
  random: systemRandom,
  hostname,
  requireNetAdmin,
  hostFacts,
  freeBytes,
  openDatabase,
  createPastThread,
  measureProcess,
  boundHeapGrowth,

  loadAddon,
  loadRelayAddon,
  createKernel,
  loadGuard,
  holdGapTable,

  openMarked,
  listen,
  watchCertificate,
  pathMtu,

  createTproxyEngine,
  createTunnelEngine,
  createTunnelPort,
  createDataPlaneTries,
};

export type Platform = typeof LINUX;
