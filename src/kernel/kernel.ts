/** The Linux kernel over netlink. */
import { closeSync, constants, openSync } from 'node:fs';
import { loadAddon, type NativeAddon } from '../native/addon.ts';
import { AF_INET } from '../native/sockaddr.ts';
import { createAddressClaims } from './address-claims.ts';
import {
  type Flows,
  type Kernel,
  KernelError,
  type KernelFeatures,
  type KernelNotice,
  type Nft,
  type Rtnetlink,
} from './contract.ts';
import { withDeviceSysctls } from './device-sysctls.ts';
import { type Conntrack, openConntrack } from './diag/conntrack.ts';
import { probeLan } from './lan-probe.ts';
import { trackLockedSysctls } from './locked-sysctls.ts';
import { type NftService, openNft } from './nft/nft.ts';
import { openRtnetlink, type RtnetlinkService } from './rt/rtnetlink.ts';
import { createSysctl } from './sysctl.ts';
import { watchSysctl } from './sysctl-watch.ts';
import { startWatch, type Watch } from './watch.ts';
import { legacyTables, readLegacyRules, servedQueues } from './xtables.ts';

export interface KernelOptions {
  /** Work on another network namespace (`/run/netns/x`): tests and labs. Files of /proc/sys outside `net` stay the host's. */
  readonly netnsPath?: string;
  /** Given by tests that watch or break single system calls. */
  readonly addon?: NativeAddon;
}

/** Sockets open in `start`; before it and after `stop` every request fails with EBADF. Needs CAP_NET_ADMIN. */
export function createKernel(options: KernelOptions = {}): Kernel {
  const { netnsPath } = options;
  const addon = options.addon ?? loadAddon();
  const listeners = new Set<(notice: KernelNotice) => void>();
  let services: { readonly nft: NftService; readonly rt: RtnetlinkService } | undefined;
  let watch: Watch | undefined;
  /** Each of its ten rehearsals waits for the kernel, and holds up every commit meanwhile. */
  let probed: Awaited<ReturnType<NftService['probe']>> | undefined;

  let stopPolling = (): void => undefined;

  function tellOfSysctl(): void {
    notify({ subsystem: 'sysctl' });
  }

  /** A netconf notice does not say what changed, nor who did it: what was read before does. */
  function receive(notice: KernelNotice): void {
    if (notice.subsystem !== 'sysctl') {
      notify(notice);
      return;
    }
    void parameters.check(tellOfSysctl);
  }

  function notify(notice: KernelNotice): void {
    for (const listener of [...listeners]) listener(notice);
  }

  const silence = {
    begin: () => watch?.silence(),
    end: () => watch?.listen(),
    missed: () => {
      if (watch === undefined) return;
      notify({ subsystem: 'nftables', overrun: true });
    },
  };

  function running(): { readonly nft: NftService; readonly rt: RtnetlinkService } {
    if (services === undefined) throw new KernelError('EBADF', 9, 'kernel', 'not started');
    return services;
  }

  function stopWatch(): void {
    stopPolling();
    watch?.stop();
    watch = undefined;
  }

  const nft: Nft = {
    readTable: async (family, name, options) => running().nft.readTable(family, name, options),
    compareTable: async (family, name, expected) => running().nft.compareTable(family, name, expected),
    timedKeys: async (table, set) => running().nft.timedKeys(table, set),
    tallies: async (table, set) => running().nft.tallies(table, set),
    ownsTable: async (family, name) => running().nft.ownsTable(family, name),
    replaceTable: async (table, lock) => running().nft.replaceTable(table, lock),
    changeTable: async (table, changes, lock) => running().nft.changeTable(table, changes, lock),
    deleteTable: async (family, name) => running().nft.deleteTable(family, name),
    listTables: async () => running().nft.listTables(),
    findElement: async (table, set, key) => running().nft.findElement(table, set, key),
    generation: async () => running().nft.generation(),
    isOursSince: async (generation) => running().nft.isOursSince(generation),
  };

  const rt: Rtnetlink = {
    links: async () => running().rt.links(),
    addresses: async (linkIndex) => running().rt.addresses(linkIndex),
    routes: async (filter) => running().rt.routes(filter),
    routeTo: async (address, form) => running().rt.routeTo(address, form),
    rules: async (family) => running().rt.rules(family),
    createMacvlan: async (request) => running().rt.createMacvlan(request),
    setLink: async (index, change) => running().rt.setLink(index, change),
    deleteLink: async (...indices) => running().rt.deleteLink(...indices),
    addAddress: async (linkIndex, cidr, metric, scope) =>
      running().rt.addAddress(linkIndex, cidr, metric, scope),
    deleteAddress: async (linkIndex, cidr) => running().rt.deleteAddress(linkIndex, cidr),
    addRoute: async (route) => running().rt.addRoute(route),
    deleteRoute: async (route) => running().rt.deleteRoute(route),
    addRule: async (rule) => running().rt.addRule(rule),
    deleteRule: async (rule) => running().rt.deleteRule(rule),
  };

  /** Kept open: closing a netfilter socket right after a transaction blocks until the kernel has freed the old elements. */
  let conntrack: Conntrack | undefined;
  async function withConntrack<T>(work: (opened: Conntrack) => Promise<T>): Promise<T> {
    running();
    conntrack ??= openConntrack(addon, netnsPath);
    try {
      return await work(conntrack);
    } catch (error) {
      // An unfinished dump would block the next one.
      await closeConntrack();
      throw error;
    }
  }
  const flows: Flows = {
    find: (...choice) => withConntrack((opened) => opened.find(...choice)),
    forget: (...choice) => withConntrack((opened) => opened.forget(...choice)),
    areHidden: () => conntrack?.areHidden?.() === true,
    remove: (found) => withConntrack((opened) => opened.remove(found)),
    setTimeout: (flow, seconds) => withConntrack((opened) => opened.setTimeout(flow, seconds)),
  };

  async function closeConntrack(): Promise<void> {
    const closing = conntrack;
    conntrack = undefined;
    await closing?.close();
  }

  const claims = createAddressClaims({
    addon,
    netnsPath,
    onChange: () => notify({ subsystem: 'address' }),
  });

  const files = createSysctl(addon, netnsPath);
  const parameters = watchSysctl(withDeviceSysctls(files, rt), files.holdOpen);
  const sysctl = trackLockedSysctls(parameters.sysctl);

  return {
    nft,
    rt,
    claims: {
      hold: async (wanted, own, inUse) => {
        running();
        return claims.hold(wanted, own, inUse);
      },
    },
    flows,
    sysctl,
    neighbors: async (linkIndex) => running().rt.neighbors(linkIndex),
    probeLan: (probe) => probeLan(addon, netnsPath, probe),
    servedQueues: () => servedQueues(addon, netnsPath),
    otherFilters: async () => ({
      legacy: readLegacyRules(addon, netnsPath),
      queues: servedQueues(addon, netnsPath),
    }),

    start: async () => {
      if (services !== undefined) return;
      const opened = openNft({ addon, netnsPath, silence });
      try {
        services = { nft: opened, rt: openRtnetlink(addon, netnsPath) };
      } catch (error) {
        await opened.close();
        throw error;
      }
    },

    stop: async () => {
      listeners.clear();
      stopWatch();
      claims.stop();
      const closing = services;
      services = undefined;
      await Promise.all([closing?.nft.close(), closing?.rt.close(), closeConntrack()]);
    },

    features: async (): Promise<KernelFeatures> => {
      const { nft: tables, rt: links } = running();
      probed ??= await tables.probe();
      loadBbr(addon);
      const controls = (await sysctl.read('net.ipv4.tcp_available_congestion_control')) ?? '';
      return {
        nftDestroy: probed.destroy,
        nftBatchEndAck: probed.batchEndAck,
        nftOwner: probed.owner,
        nftPersist: probed.persist,
        ctLabels: probed.labels,
        ctZones: probed.zones,
        tproxy: probed.tproxy,
        nftSocket: probed.socket,
        nftFib: probed.fib,
        nftQueue: probed.queue,
        nftArp: probed.arp,
        macvlan: await links.probeMacvlan(),
        tun: canOpen('/dev/net/tun'),
        ipv6: (await sysctl.read('net.ipv6.conf.lo.disable_ipv6')) === '0',
        xtables: legacyTables(addon, netnsPath),
        congestionControls: controls.split(/\s+/).filter((name) => name !== ''),
      };
    },

    watch: (listener) => {
      const { nft: tables, rt: links } = running();
      // Each call is a subscription of its own, also with the same function.
      const own = (notice: KernelNotice) => listener(notice);
      listeners.add(own);
      try {
        if (watch === undefined) stopPolling = parameters.poll(tellOfSysctl);
        watch ??= startWatch({
          addon,
          netnsPath,
          ownPorts: { nftables: tables.portId, route: links.portId },
          onNotice: receive,
        });
      } catch (error) {
        listeners.delete(own);
        throw error;
      }
      return () => {
        listeners.delete(own);
        if (listeners.size === 0) stopWatch();
      };
    },
  };
}

const SOCK_STREAM = 1;
const IPPROTO_TCP = 6;
const TCP_CONGESTION = 13;

/** Distributions build BBR as a module, which the kernel loads and lists only once a socket has asked for it. */
function loadBbr(addon: NativeAddon): void {
  const fd = addon.socket(AF_INET, SOCK_STREAM, 0);
  if (fd < 0) return;
  addon.setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, Buffer.from('bbr'));
  addon.close(fd);
}

function canOpen(path: string): boolean {
  try {
    closeSync(openSync(path, constants.O_RDWR | constants.O_NONBLOCK));
    return true;
  } catch {
    return false;
  }
}
