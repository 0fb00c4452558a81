/** The commands that connect firewalld's zones with the tunnels. Pure. */
import type { NftRule, NftTable } from '../../kernel/contract.ts';
import { addressBits } from '../../kernel/rule-walk/bits.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { isOwnLink } from '../snapshot.ts';
import { firstPacket, type Interface } from './crossings.ts';
import { type Opening, PLACEHOLDER } from './openings.ts';
import { TUNNEL } from './traffic.ts';

const ZONE_CHAIN = /^filter_IN_(?!policy_)(.+)$/;
const DROP = { expressions: [{ name: 'immediate', data: { data: { verdict: { code: 0 } } } }] };
const UNBOUND = { ...TUNNEL, name: 'unbound' };

/** Every version dispatches to the zones in another way. So each zone's chain drops a packet here, and the walk names that chain. */
export function zoneOf(host: Host, table: NftTable, arrival: Interface): string {
  const chains = table.chains.map((chain) =>
    ZONE_CHAIN.test(chain.name) ? { ...chain, rules: [DROP as unknown as NftRule] } : chain,
  );
  const any = addressBits('0.0.0.0/0');
  const syn = firstPacket({ arrival, departure: arrival, from: any, to: any }, 'syn', 'one');
  const { refusals } = walk({ ...host, tables: [{ ...table, chains }] }, ['input'], syn);
  return ZONE_CHAIN.exec(refusals.at(-1)?.chain ?? '')?.[1] ?? 'ZONE';
}

export const permanently = (options: readonly string[]): string =>
  [...options.map((one) => `firewall-cmd --permanent ${one}`), 'firewall-cmd --reload'].join('; ');

/** The tunnels get a zone without services: in another zone they would reach that zone's ports of the host. */
export function connectZones(host: Host, table: NftTable, open: readonly Opening[]): string {
  const zone = (link: Interface) => (link === PLACEHOLDER.link ? 'ZONE' : zoneOf(host, table, link));
  const addressed = host.links.filter(
    (link) => !isOwnLink(link) && host.addresses.some(({ linkIndex }) => linkIndex === link.index),
  );

  function policy(name: string, ends: readonly Opening[], own: 'ingress' | 'egress'): readonly string[] {
    if (ends.length === 0) return [];
    const named = new Set(ends.map(({ link }) => zone(link)));
    // A policy of firewalld 1 misses an interface that is in the default zone only by default. Binding it would open it to that zone.
    const isUnbound = named.has(zone(UNBOUND));
    const zones = isUnbound ? ['ANY'] : [...named];
    // The zones may also have the uplink or the guests. The policy then accepts only the LANs' own networks.
    const isShared =
      ends.every(({ cidrs }) => cidrs.length > 0) &&
      (isUnbound ||
        addressed.some((link) => named.has(zone(link)) && !ends.some((end) => end.link.name === link.name)));
    const rules = (isShared ? ends.flatMap(({ cidrs }) => cidrs) : []).map(
      (cidr) =>
        `rule family=ipv${cidr.includes(':') ? 6 : 4} ${own === 'ingress' ? 'source' : 'destination'} address=${cidr} accept`,
    );
    const options = [
      zones.map((one) => `--add-${own}-zone=${one}`).join(' '),
      `--add-${own === 'ingress' ? 'egress' : 'ingress'}-zone=arctic`,
      ...(isShared ? [rules.map((one) => `--add-rich-rule='${one}'`).join(' ')] : ['--set-target=ACCEPT']),
    ];
    return [`--new-policy=${name}`, ...options.map((one) => `--policy=${name} ${one}`)];
  }

  return permanently([
    '--new-zone=arctic',
    '--zone=arctic --change-interface=arctun+',
    '--zone=arctic --add-forward',
    ...policy(
      'arctic-entry',
      open.filter(({ cidrs }) => cidrs.length > 0),
      'ingress',
    ),
    ...policy('arctic-exit', open, 'egress'),
  ]);
}
