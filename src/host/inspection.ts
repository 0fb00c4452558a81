/** What `arctic doctor` and `arctic setup` learn of this host's kernel without an agent. Leaves nothing behind. */

import type { BypassedRule, KernelFacts } from '../health/facts.ts';
import type { Kernel, KernelFeatures, NftTable } from '../kernel/contract.ts';
import { createKernel } from '../kernel/kernel.ts';
import { listForeignTables } from '../kernel/nft/foreign.ts';
import { networkOf } from '../kernel/rt/cidr.ts';
import { TABLE } from '../reconcilers/firewall/ruleset.ts';
import { routeOfKey } from '../reconcilers/firewall/select.ts';
import { addressOf } from '../reconcilers/network/addresses.ts';
import { defaultInterface } from './address.ts';
import { closedInputs, foreignMarks, obstacles } from './foreign-firewalls.ts';
import { bypassedRules, type CarriedRoute } from './forward-rules.ts';

export interface Inspection {
  readonly kernel: KernelFacts;
  /** Interfaces that could be a parent: up, and neither loopback nor one of ours; that of the default route first. */
  readonly interfaces: readonly { readonly name: string; readonly addresses: readonly string[] }[];
}

/** What the kernel can do, as the table of conditions asks for it. */
export const kernelFactsOf = (
  features: KernelFeatures | undefined,
  rest: Pick<KernelFacts, 'nftables' | 'parentInterface' | 'closedInputs' | 'obstacles' | 'foreignMarks'>,
): KernelFacts => ({
  tproxy: features?.tproxy ?? false,
  macvlan: features?.macvlan ?? false,
  arpTables: features?.nftArp ?? false,
  tun: features?.tun ?? false,
  bbr: features?.congestionControls.includes('bbr') ?? false,
  ipv6: features?.ipv6 ?? false,
  ownerFlag: features?.nftOwner ?? false,
  flowReset: features?.flowReset ?? false,
  xtables: features?.xtables ?? [],
  ...rest,
});

async function foreignTables(kernel: Kernel): Promise<readonly NftTable[]> {
  const tables: NftTable[] = [];
  for (const { family, name } of await listForeignTables(kernel.nft)) {
    try {
      const { table } = await kernel.nft.readTable(family, name);
      if (table !== undefined) tables.push(table);
    } catch {
      // A table with something in it that we do not read is not ours to judge.
    }
  }
  return tables;
}

/** Checks the routes that this host captures and those of which it is the exit, `most` in all. Needs CAP_NET_ADMIN. */
export async function inspectForwardRules(
  exitRoutes: () => Promise<readonly CarriedRoute[]>,
  most: number,
): Promise<{ readonly rules: readonly BypassedRule[]; readonly complete: boolean }> {
  const kernel = createKernel();
  await kernel.start();
  try {
    const tables = (await foreignTables(kernel)).filter(({ chains }) =>
      chains.some(({ base }) => base?.hook === 'forward'),
    );
    if (tables.length === 0) return { rules: [], complete: true };
    const { table } = await kernel.nft.readTable(TABLE.family, TABLE.name);
    const captured = (table?.sets ?? []).flatMap(({ name, elements }) =>
      elements.slice(0, most).flatMap(({ key }) => routeOfKey(name, key) ?? []),
    );
    const all = [...captured, ...(await exitRoutes())];
    const [links, addresses] = [await kernel.rt.links(), await kernel.rt.addresses()];
    /** That of the prefix's first address; undefined when the prefix also covers the network of another interface. */
    async function interfaceTo(cidr: string | null) {
      if (cidr === null) return undefined;
      const way = await kernel.rt.routeTo(addressOf(cidr));
      const length = cidr.slice(cidr.indexOf('/'));
      const split = addresses.some(
        (one) =>
          one.family === way?.family &&
          one.linkIndex !== way.oif &&
          networkOf(addressOf(one.cidr) + length) === cidr,
      );
      return split || way?.type === 'local' ? undefined : links.find(({ index }) => index === way?.oif);
    }
    const routes: CarriedRoute[] = [];
    for (const route of all.slice(0, most))
      routes.push({
        ...route,
        arrival: await interfaceTo(route.source_cidr),
        departure: await interfaceTo(route.dest_cidr),
      });
    return { rules: bypassedRules(tables, routes), complete: all.length < most };
  } finally {
    await kernel.stop();
  }
}

/** Needs CAP_NET_ADMIN. */
export async function inspectHost(options: {
  readonly parentInterface: string | undefined;
  /** Ports the agent needs open. */
  readonly ports: readonly number[];
}): Promise<Inspection> {
  const kernel = createKernel();
  await kernel.start();
  try {
    const nftables = await kernel.nft.listTables().then(
      () => true,
      () => false,
    );
    const features = await kernel.features().catch(() => undefined);
    const links = await kernel.rt.links();
    const addresses = await kernel.rt.addresses();
    const preferred = await defaultInterface(kernel.rt);
    const wanted = options.parentInterface ?? preferred;
    const interfaces = links
      .filter((link) => link.up && link.name !== 'lo' && link.alias?.startsWith('arctic:') !== true)
      .map((link) => ({
        name: link.name,
        addresses: addresses.filter((one) => one.linkIndex === link.index).map((one) => one.cidr),
      }))
      .sort((a, b) => Number(b.name === preferred) - Number(a.name === preferred));
    const tables = nftables ? await foreignTables(kernel) : [];
    return {
      interfaces,
      kernel: kernelFactsOf(features, {
        nftables,
        parentInterface: links.find((link) => link.name === wanted)?.name,
        closedInputs: closedInputs(tables, options.ports),
        obstacles: obstacles(tables),
        foreignMarks: foreignMarks(tables),
      }),
    };
  } finally {
    await kernel.stop();
  }
}
