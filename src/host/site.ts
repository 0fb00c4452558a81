/** The place of this host in its site: its networks, and its ways to far networks. For doctor and setup. */

import { hasNeighbors, rolesOf } from '../../projections/desired/interface-roles.ts';
import { isInternalInterface, isPrivate } from '../../projections/desired/site-networks.ts';
import type { Site, Way } from '../health/facts.ts';
import type { Kernel, Link, Route } from '../kernel/contract.ts';
import type { LoopProbe } from '../kernel/loop-probe.ts';
import { canonicalCidr, networkOf, parseCidr, textOfAddress } from '../kernel/rt/cidr.ts';
import { ARCTIC_PROTOCOL } from '../kernel/rt/schema.ts';
import { MARK } from '../rules/state.ts';
import { hopsOf, interfacesOf, isOwnLink, readSnapshot } from './snapshot.ts';

const MAIN_TABLE = 254;
/** Of the routes to attached networks. */
const RTPROT_KERNEL = 2;
/** Each probe holds two sockets. */
const MOST_PROBES = 32;

export interface SiteOptions {
  /** Networks or single addresses. */
  readonly networks: readonly string[];
  /** Those of them that are tried for a routing loop. */
  readonly probed?: readonly string[];
}

interface SiteDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'sysctl'>;
  readonly comesBack: (probe: LoopProbe) => Promise<boolean>;
}

/** A host in the middle of a network, because routers and agents stand at its ends. A default route gets one of RFC 5737 or 3849. */
function sampleOf(network: string): string {
  const { family, bytes, prefixLength } = parseCidr(network);
  if (prefixLength === 0) return family === 'ipv4' ? '192.0.2.1' : '2001:db8::1';
  const last = bytes.length * 8 - 1;
  for (const bit of prefixLength < last - 1 ? [prefixLength, last] : [])
    bytes.writeUInt8((bytes[bit >> 3] ?? 0) | (0x80 >> (bit & 7)), bit >> 3);
  return textOfAddress(bytes.toString('hex')) ?? network;
}

function isPartOf(network: string, { family, destination }: Route): boolean {
  const outer = parseCidr(network);
  const [first] = destination.split('/');
  return family === outer.family && networkOf(`${first}/${outer.prefixLength}`) === networkOf(network);
}

const isInternal = (link: Link): boolean => isInternalInterface(link.name) || isOwnLink(link);

export async function surveySite(options: SiteOptions, { kernel, comesBack }: SiteDeps): Promise<Site> {
  const { rt } = kernel;
  const snapshot = await readSnapshot(rt);
  const { links, addresses } = snapshot;
  const linkAt = (index: number | undefined) => links.find((link) => link.index === index);
  const probed = new Set(options.probed?.slice(0, MOST_PROBES));
  let main: Promise<readonly Route[]> | undefined;

  /** A route to a part of the network counts too. The table may be large, so it is read only when needed. */
  async function routeTo(network: string): Promise<Route | undefined> {
    const route = await rt.routeTo(sampleOf(network));
    if (route !== undefined) return route;
    main ??= rt.routes({ table: MAIN_TABLE });
    return (await main).find(
      (one) =>
        ![RTPROT_KERNEL, ARCTIC_PROTOCOL].includes(one.protocol) &&
        one.type === 'unicast' &&
        isPartOf(network, one),
    );
  }

  async function wayTo(network: string): Promise<Way> {
    const address = sampleOf(network);
    const route = await routeTo(network);
    const link = linkAt(route?.oif);
    const ports = links.filter(({ masterIndex, up }) => up && link?.index === masterIndex);
    const isTried = link !== undefined && route?.gateway !== undefined && probed.has(network);
    return {
      network,
      address,
      device: link?.name,
      gateway: route?.gateway,
      bridgePorts: link?.kind === 'bridge' ? ports.map(({ name }) => name) : [],
      isPrivate: isPrivate(canonicalCidr(address)),
      loops: isTried && (await comesBack({ address, linkIndex: link.index, mark: MARK.own })),
    };
  }

  return {
    defaultDevices: rolesOf(interfacesOf(snapshot, hopsOf(snapshot)))
      .filter(({ role, mayLeadOut }) => mayLeadOut && role !== 'lan' && role !== 'guests')
      .map(({ name }) => name),
    networks: addresses
      .filter(({ cidr }) => hasNeighbors(cidr))
      .flatMap(({ linkIndex, cidr }) => {
        const link = linkAt(linkIndex);
        return link?.up !== true || isInternal(link)
          ? []
          : [{ device: link.name, address: cidr.replace(/\/\d+$/, ''), cidr: networkOf(cidr) }];
      }),
    ways: await Promise.all([...new Set(options.networks)].map(wayTo)),
    checksSources: ((await kernel.sysctl.read('net.ipv4.conf.all.rp_filter')) ?? '0') !== '0',
  };
}
