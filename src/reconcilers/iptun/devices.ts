/** Compares the tunnels' devices in the kernel with those that the engine has made. Pure. */
import type { TunnelDevice } from '../../engines/iptun/contract.ts';
import { aliasOf, DUMMY_ADDRESS, isIntact } from '../../engines/iptun/device.ts';
import type { Address, Link } from '../../kernel/contract.ts';
import { deviceName } from '../../rules/shared/devices.ts';
import type { Difference } from '../contract.ts';

export interface ObservedDevices {
  /** Those that the engine holds, by peer. */
  readonly devices: ReadonlyMap<string, TunnelDevice>;
  readonly links: readonly Link[];
  readonly addresses: readonly Address[];
}

/** `usable`: by peer, the devices that a route can lead to. */
export function compareDevices(
  peers: readonly { readonly peer_id: string; readonly mark: number }[],
  { devices, links, addresses }: ObservedDevices,
) {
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
