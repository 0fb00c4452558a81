/** Compares the tunnels' devices in the kernel with those that the engine has made. Pure. */
import type { DesiredIptun } from '../../../projections/desired/contract.ts';
import type { DeviceFaults, TunnelDevice } from '../../engines/iptun/contract.ts';
import { aliasOf, DUMMY_ADDRESS, isIntact } from '../../engines/iptun/device.ts';
import type { Address, Link } from '../../kernel/contract.ts';
import { deviceName } from '../../rules/shared/devices.ts';
import type { Difference, Problem } from '../contract.ts';

export interface ObservedDevices {
  /** Those that the engine holds, by peer. */
  readonly devices: ReadonlyMap<string, TunnelDevice>;
  readonly links: readonly Link[];
  readonly addresses: readonly Address[];
}

type Peer = DesiredIptun['peers'][number];

/** The services of the peers whose device could not be made. */
export const deviceProblems = (
  peers: readonly Peer[],
  faults: DeviceFaults,
  nameOf: (id: string) => string,
): readonly Problem[] =>
  peers.flatMap(({ peer_id, mark, services }) => {
    const fault = faults.get(peer_id);
    if (fault === undefined) return [];
    const reason =
      `cannot make the device of the tunnel to ${nameOf(peer_id)} (${fault}). ` +
      `If another program has an interface named ${deviceName(mark)}, delete or rename it`;
    return services.map(({ service_id }) => ({ service_id, reason }));
  });

/** A device that could not be made is still missing. The difference names a service with that problem, so that it is no drift. */
export const stillMissing = ({ mark, services: [first] }: Peer): Difference => ({
  item: `device ${deviceName(mark)}`,
  desired: 'up',
  observed: null,
  ...(first && { service_id: first.service_id }),
});

/** No device that the engine holds needs a repair or another name. */
export function areSound(peers: readonly Peer[], observed: ObservedDevices): boolean {
  const held = peers.filter(({ peer_id }) => observed.devices.has(peer_id));
  return (
    held.every(({ peer_id, mark }) => observed.devices.get(peer_id)?.name === deviceName(mark)) &&
    compareDevices(held, observed).differences.length === 0
  );
}

/** `usable`: by peer, the devices that a route can lead to. */
export function compareDevices(peers: readonly Peer[], { devices, links, addresses }: ObservedDevices) {
  const differences: Difference[] = [];
  const usable = new Map<string, TunnelDevice>();
  const byIndex = new Map(links.map((link) => [link.index, link]));
  const addressed = new Set(
    addresses.flatMap(({ cidr, linkIndex }) => (cidr === DUMMY_ADDRESS ? linkIndex : [])),
  );
  const compare = (item: string, desired: string, observed: string | null): void => {
    if (desired !== observed) differences.push({ item, desired, observed });
  };
  for (const { peer_id, mark } of peers) {
    const name = deviceName(mark);
    const device = devices.get(peer_id);
    const link = device && byIndex.get(device.index);
    if (device === undefined || !isIntact(link, device.name)) {
      compare(`device ${name}`, 'up', null);
      continue;
    }
    if (link.up) usable.set(peer_id, device);
    compare(`device ${name}`, 'up', link.up ? 'up' : 'down');
    compare(`MTU of ${name}`, `${device.mtu}`, `${link.mtu}`);
    compare(`alias of ${name}`, aliasOf(peer_id), link.alias ?? null);
    compare(`address ${DUMMY_ADDRESS} of ${name}`, 'present', addressed.has(link.index) ? 'present' : null);
  }
  return { differences, usable };
}
