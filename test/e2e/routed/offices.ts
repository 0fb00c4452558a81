/** Draws the offices of a small company from a seed. Pure. */
import { seededRandom } from '../../simulation/virtual-clock.ts';

export type Family = 4 | 6;
/** `containers` is a bridge on the gateway that Docker's rule masquerades. `alias` is translated to the LAN's host. */
export type Segment = 'lan' | 'vlan' | 'inner' | 'containers' | 'alias';

export interface Office {
  readonly name: string;
  /** The third byte of its networks, as in the lab. */
  readonly number: number;
  readonly segments: readonly Segment[];
  /** A plain static route on the router leads to the gateway. */
  readonly isBesideRouter: boolean;
  readonly masqueradesUplink: boolean;
  /** Its gateway forwards only new flows that it expects, and their replies. It checks reverse paths strictly. */
  readonly hasFirewall: boolean;
}

export interface Host {
  readonly name: string;
  readonly office: Office;
  readonly segment: Segment;
  readonly address: (family: Family) => string;
}

export const CHANGES = [
  'a narrower route',
  'a network leaves and returns',
  'a restart',
  'addresses are hidden and kept again',
  'the branches are parted and joined',
] as const;

export interface Company {
  /** The first is the hub. */
  readonly offices: readonly Office[];
  readonly families: readonly Family[];
  /** The VLAN of this office is declared only later. */
  readonly late: Office;
  /** Each with the office that it concerns. */
  readonly changes: readonly (readonly [(typeof CHANGES)[number], Office])[];
  /** Two hosts that keep sending. In a trunk both begin, from one port to the same. In a call the second follows the first. */
  readonly streams: readonly {
    readonly kind: 'trunk' | 'call';
    readonly ends: readonly [Host, Host];
    readonly family: Family;
  }[];
}

const SECOND_BYTES = { lan: 91, vlan: 93, inner: 94, alias: 95 } as const;

export function addressIn({ number }: Office, segment: Segment, family: Family, host: number): string {
  // Every Docker host has the same bridge.
  if (segment === 'containers') return family === 4 ? `172.17.0.${host}` : `fd17::${host}`;
  const second = SECOND_BYTES[segment];
  return family === 4 ? `10.${second}.${number}.${host}` : `fd${second}:${number}::${host}`;
}

export const lengthOf = (family: Family): number => (family === 4 ? 24 : 64);
export const networkOf = (office: Office, segment: Segment, family: Family): string =>
  `${addressIn(office, segment, family, 0).replace(/::0$/, '::')}/${lengthOf(family)}`;

export const networksOf = (office: Office, families: readonly Family[], without?: Segment): string[] =>
  office.segments
    .filter((segment) => segment !== 'containers' && segment !== without)
    .flatMap((segment) => families.map((family) => networkOf(office, segment, family)));

export const gatewayOf = (office: Office): Host => ({
  name: office.name,
  office,
  segment: 'lan',
  address: (family) => addressIn(office, 'lan', family, office.isBesideRouter ? 10 : 1),
});

export const hostIn = (office: Office, segment: Segment): Host => ({
  name: `${office.name}-${segment}`,
  office,
  segment,
  address: (family) => addressIn(office, segment, family, 2),
});

export const hostsOf = (office: Office): readonly Host[] => [
  gatewayOf(office),
  ...office.segments.flatMap((segment) => (segment === 'alias' ? [] : hostIn(office, segment))),
];

export function drawCompany(seed: number): Company {
  const random = seededRandom(seed);
  const chance = (share: number) => random.fraction() < share;
  const pick = <T>(list: readonly T[]) => list[Math.floor(random.fraction() * list.length)] as T;
  const names = ['hq', 'paris', 'rome'].slice(0, chance(0.5) ? 3 : 2);
  const lateName = pick(names);
  const offices = names.map((name, at): Office => {
    const isBesideRouter = chance(0.3);
    const drawn = (['vlan', 'inner', 'containers', 'alias'] as const).filter(
      (segment) => chance(0.5) || (segment === 'vlan' && name === lateName),
    );
    return {
      name,
      number: [1, 3, 5][at] as number,
      segments: ['lan', ...drawn],
      isBesideRouter,
      masqueradesUplink: chance(0.75) || isBesideRouter,
      hasFirewall: chance(0.4),
    };
  });
  const families: Family[] = chance(0.5) ? [4, 6] : [4];
  const hosts = offices.flatMap(hostsOf);
  const streams = hosts.flatMap((from) => {
    const others = hosts.filter(({ office, segment }) => office !== from.office && segment !== 'containers');
    const kinds = from.segment === 'containers' ? (['call'] as const) : (['call', 'trunk'] as const);
    return kinds.map((kind) => ({ kind, ends: [from, pick(others)] as const, family: pick(families) }));
  });
  return {
    offices,
    families,
    late: offices[names.indexOf(lateName)] as Office,
    changes: CHANGES.filter(() => chance(0.7)).map((change) => [change, pick(offices)] as const),
    streams,
  };
}
