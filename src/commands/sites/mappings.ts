/** Checks the networks of a site that are given as `REAL=SEEN`. */
import { mappingFault, mappingsOf } from '../../../projections/sites/mappings.ts';
import { isReserved } from '../../../projections/sites/ownership.ts';
import {
  checkMapping,
  isMappingText,
  type Mapping,
  mappingText,
  seenPart,
} from '../../vocabulary/net/mapping.ts';
import { takenCidr } from '../cidr.ts';
import { invalid } from './lookup.ts';

const LISTS = ['networks', 'add_networks', 'remove_networks'] as const;

export type MappingChange = {
  readonly [Field in (typeof LISTS)[number] | 'mapped_networks']?: readonly string[] | undefined;
};

function requireMapping(text: string, pointer: string): Mapping {
  const checked = checkMapping(text);
  if ('fault' in checked) takenCidr(checked, pointer);
  const { real, seen } = checked as Mapping;
  if (!isReserved(real)) return { real, seen };
  throw invalid(
    pointer,
    `${real} cannot be mapped, because it has loopback, link-local, multicast or reserved addresses. Give a LAN of the site.`,
  );
}

const mappingsIn = (change: MappingChange, field: keyof MappingChange): readonly Mapping[] =>
  (change[field] ?? []).flatMap((text, at) =>
    isMappingText(text) ? requireMapping(text, `/${field}/${at}`) : [],
  );

/** The change with only the seen prefixes in its lists of networks. */
export function withSeenPrefixes<Change extends MappingChange>(change: Change): Change {
  for (const field of LISTS) mappingsIn(change, field);
  const lists = LISTS.flatMap((field) => (change[field] ? [[field, change[field].map(seenPart)]] : []));
  return { ...change, ...Object.fromEntries(lists) };
}

/**
 * A seen prefix keeps its real network for as long as it stays in the site, so a script that reads and writes `networks` unmaps nothing.
 * @param networks those of the site after the change
 */
export function mappingsAfter(
  site: Parameters<typeof mappingsOf>[0],
  networks: readonly string[],
  change: MappingChange,
): readonly string[] {
  const listed = change.mapped_networks?.map((text, at) => {
    const one = requireMapping(text, `/mapped_networks/${at}`);
    if (isMappingText(text) && networks.includes(one.seen)) return one;
    throw invalid(
      `/mapped_networks/${at}`,
      `${JSON.stringify(text)} maps to no network of the site. Write it like 192.168.1.0/24=10.201.2.0/24, in the site's networks.`,
    );
  });
  const named = [...mappingsIn(change, 'networks'), ...mappingsIn(change, 'add_networks')];
  const kept = listed ?? mappingsOf(site).filter(({ seen }) => !named.some((one) => one.seen === seen));
  const all = [...kept, ...named].filter(({ real, seen }) => real !== seen && networks.includes(seen));
  const mapped_networks = [...new Set(all.map(mappingText))].sort();
  const fault = mappingFault({ networks, mapped_networks });
  if (fault === undefined) return mapped_networks;
  throw invalid(listed ? '/mapped_networks' : change.networks ? '/networks' : '/add_networks', fault);
}
