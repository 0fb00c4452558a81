/** Encodes the access rules for the relay (src/native/relay/config/access.h). */
import type { AddressRanges, TproxyAccess } from './contract.ts';

const packed = (ranges: AddressRanges): Buffer =>
  Buffer.from(
    ranges.map(([first, last]) => `${first.length === 8 ? '04' : '10'}${first}${last}`).join(''),
    'hex',
  );

export function relayAccess(access: TproxyAccess | undefined) {
  const { rules = [], listed = [], senders = [] } = access ?? {};
  const sites = new Map(
    [...new Set(senders.flatMap(({ site }) => site ?? []))].map((id, at) => [id, at + 1]),
  );
  return {
    listed: packed(listed),
    rules: rules.map(({ counter, denies, choice, sources, destinations, origins }) => ({
      counter,
      denies,
      ports: Buffer.from(choice, 'hex'),
      sources: packed(sources),
      destinations: packed(destinations),
      origins: origins.flatMap((site) => sites.get(site) ?? []).sort((a, b) => a - b),
    })),
    senders: senders.map(({ peerId, site, limitedTo }) => ({
      peerId,
      site: sites.get(site ?? '') ?? 0,
      limited: limitedTo !== undefined,
      own: packed(limitedTo ?? []),
    })),
  };
}
