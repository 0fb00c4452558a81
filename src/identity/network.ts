import ipaddr from 'ipaddr.js';

/**
 * What counts as one stranger: whoever has proved nothing is known by the address alone. An IPv4 address counts for itself; of IPv6
 * its first 64 bits, because one household has all 2^64 addresses behind them.
 */
export function networkOf(address: string): string {
  // `ADDRESS@ENTRY` counts as that entry, which can state any address (src/api/auth/service-clients.ts).
  if (!ipaddr.isValid(address)) return address.replace(/^.*@/, '');
  // IPv4 over a dual-stack socket is IPv4 again.
  const parsed = ipaddr.process(address);
  if (parsed instanceof ipaddr.IPv4) return parsed.toString();
  return parsed.parts
    .slice(0, 4)
    .map((part) => part.toString(16))
    .join(':');
}
