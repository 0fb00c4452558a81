/** The remote networks of an entry, as other programs of the host should see them. Pure. */
import type { ServiceId } from '../../src/vocabulary/brand.ts';
import { addressHex, withoutNetworks } from '../../src/vocabulary/net/cidr.ts';
import type { DesiredFirewall, TableRoute } from './contract.ts';
import { rowsOf } from './route-table.ts';

/** The subnets that Docker gives to new networks, unless a route in the main table overlaps them. */
const DOCKER_SUBNETS = [
  ...Array.from({ length: 15 }, (_, at) => ({ address: `172.${17 + at}.0.0`, length: 16 })),
  ...Array.from({ length: 16 }, (_, at) => ({ address: `192.168.${16 * at}.0`, length: 20 })),
].map(({ address, length }) => ({
  address,
  length,
  value: Number.parseInt(addressHex(`${address}/32`), 16),
}));

/** A wider route is a summary, which leaves room for local networks. Without a free subnet, Docker would not start. */
const MAX_SUMMARY_LENGTH = 12;

/** Blocks are immutable, so a change of one route examines one block. */
const subnetsOfBlock = new WeakMap<readonly TableRoute[], readonly string[]>();

function subnetsUnder(block: readonly TableRoute[], length: number): readonly string[] {
  let found = subnetsOfBlock.get(block);
  if (found === undefined) {
    const values = block.map(({ addresses }) => Number.parseInt(addresses.slice(-8), 16));
    found = DOCKER_SUBNETS.filter((subnet) =>
      values.some((value) => (value ^ subnet.value) >>> (32 - Math.min(length, subnet.length)) === 0),
    ).map(({ address }) => `${address}/32`);
    subnetsOfBlock.set(block, found);
  }
  return found;
}

/**
 * The first address of each of Docker's subnets that overlaps a remote network. No host has that address, so a route to it
 * keeps Docker away without changing the way of any packet.
 */
export function reservedAddresses({ classes }: Pick<DesiredFirewall, 'classes'>): readonly string[] {
  const all = classes.flatMap(({ family, dest_length: length, blocks }) =>
    family === 'ipv4' && length !== null && length > MAX_SUMMARY_LENGTH
      ? blocks.flatMap((block) => subnetsUnder(block, length))
      : [],
  );
  return [...new Set(all)].sort();
}

/**
 * The networks that routers should send to this host, each with a service that takes it. A bypassed network is left out, so that
 * routers use another path. So are default routes and routes for some ports, which would attract traffic that this host sends back.
 */
export function announcedNetworks({
  classes,
  services,
}: Pick<DesiredFirewall, 'classes' | 'services'>): ReadonlyMap<string, ServiceId> {
  const bypassed = new Set(
    services.flatMap(({ service_id, rests, on_failure }) =>
      rests && on_failure === 'direct' ? service_id : [],
    ),
  );
  const networks = new Map<string, ServiceId>();
  for (const { dest_length, blocks } of classes)
    for (const { dest_cidr, protocol, ports, except_cidrs, service_id } of dest_length
      ? rowsOf(blocks)
      : []) {
      if (dest_cidr === null || protocol || ports || bypassed.has(service_id)) continue;
      for (const network of except_cidrs ? withoutNetworks(dest_cidr, except_cidrs) : [dest_cidr])
        if (!networks.has(network)) networks.set(network, service_id);
    }
  return networks;
}
