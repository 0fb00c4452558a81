/** What `arctic doctor` and `arctic setup` learn of this host's kernel without an agent. Leaves nothing behind. */

import type { LogReader } from '../../events/log/contract.ts';
import type { InterfaceFacts } from '../../projections/desired/interface-roles.ts';
import type { KernelFacts, Site } from '../health/facts.ts';
import type { Kernel, KernelFeatures } from '../kernel/contract.ts';
import { createKernel } from '../kernel/kernel.ts';
import { comesBack } from '../kernel/loop-probe.ts';
import { systemClock } from '../vocabulary/clock.ts';
import { compareAddresses, defaultInterface } from './address.ts';
import type { OldDefaultsInput } from './contract.ts';
import { defaultLines } from './default-lines.ts';
import { type Survey, type SurveyOptions, surveyFirewall } from './firewall/survey.ts';
import { findOldDefaults } from './old-defaults.ts';
import { type SiteOptions, surveySite } from './site.ts';
import { hopsOf, interfacesOf, isOwnLink, readSnapshot } from './snapshot.ts';
import { findStrayFlow } from './stray-flows.ts';

export interface Inspection {
  readonly kernel: KernelFacts;
  /** Interfaces that could be a parent: up, and neither loopback nor one of ours; that of the default route first. */
  readonly interfaces: readonly (InterfaceFacts & {
    /** The networks behind other routers on it, by static routes. */
    readonly routed?: readonly string[];
  })[];
  /** The uplinks that the default routes suggest. */
  readonly lines: readonly string[];
}

/** What the kernel can do, as the table of conditions asks for it. */
export const kernelFactsOf = (
  features: KernelFeatures | undefined,
  rest: Pick<KernelFacts, 'nftables' | 'parentInterface' | 'closedInputs' | 'obstacles'>,
): KernelFacts => ({
  tproxy: features?.tproxy ?? false,
  macvlan: features?.macvlan ?? false,
  arpTables: features?.nftArp ?? false,
  tun: features?.tun ?? false,
  bbr: features?.congestionControls.includes('bbr') ?? false,
  ipv6: features?.ipv6 ?? false,
  ownerFlag: features?.nftOwner ?? false,
  ...(features?.ctLabels === false && { lacksLabels: true as const }),
  ...(features?.nftSocket === false && { lacksSocket: true as const }),
  ...(features?.nftFib === false && { lacksFib: true as const }),
  xtables: features?.xtables ?? [],
  ...rest,
});

/** Needs CAP_NET_ADMIN. */
async function withKernel<T>(look: (kernel: Kernel) => Promise<T>): Promise<T> {
  const kernel = createKernel();
  await kernel.start();
  try {
    return await look(kernel);
  } finally {
    await kernel.stop();
  }
}

export const inspectFirewall = (options: SurveyOptions): Promise<Survey> =>
  withKernel((kernel) => surveyFirewall(options, { kernel, clock: systemClock }));

export const inspectSite = (options: SiteOptions): Promise<Site> =>
  withKernel((kernel) => surveySite(options, { kernel, comesBack }));

export const inspectOldDefaults = (input: OldDefaultsInput & { readonly log: Pick<LogReader, 'meta'> }) =>
  withKernel(async (kernel) => ({
    found: await findOldDefaults(input, { kernel, clock: systemClock }),
    strayFlow: await findStrayFlow(kernel, { get: (key) => input.log.meta?.get(key), set: () => undefined }),
  }));

/** Needs CAP_NET_ADMIN. */
export async function inspectHost(options: {
  readonly parentInterface: string | undefined;
}): Promise<Inspection> {
  const kernel = createKernel();
  await kernel.start();
  try {
    const nftables = await kernel.nft.listTables().then(
      () => true,
      () => false,
    );
    const features = await kernel.features().catch(() => undefined);
    const snapshot = await readSnapshot(kernel.rt);
    const { links } = snapshot;
    const preferred = defaultInterface(snapshot);
    const wanted = options.parentInterface ?? preferred;
    const hops = hopsOf(snapshot);
    const interfaces = interfacesOf(
      {
        links: links.filter((link) => !isOwnLink(link)),
        addresses: snapshot.addresses.toSorted(compareAddresses),
      },
      hops,
    )
      .map((one) => ({
        ...one,
        routed: hops.flatMap((hop) => (hop.interface === one.name && hop.kind === 'static' ? hop.cidr : [])),
      }))
      .sort((a, b) => Number(b.name === preferred) - Number(a.name === preferred));
    return {
      interfaces,
      lines: defaultLines(snapshot),
      kernel: kernelFactsOf(features, {
        nftables,
        parentInterface: links.find((link) => link.name === wanted)?.name,
        closedInputs: [],
        obstacles: [],
      }),
    };
  } finally {
    await kernel.stop();
  }
}
