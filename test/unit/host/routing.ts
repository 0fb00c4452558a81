import type { Hop } from '../../../projections/desired/contract.ts';
import { rolesOf } from '../../../projections/desired/interface-roles.ts';
import { interfacesOf } from '../../../src/host/snapshot.ts';

/** The picture of a host that has these routes, as far as the guard reads it. */
export function routingOf(hops: readonly Hop[]) {
  const links = [...new Set(hops.map((hop) => hop.interface))].map((name, index) => ({
    name,
    index,
    up: true,
  }));
  return { hops, interfaces: rolesOf(interfacesOf({ links, addresses: [] }, hops)) };
}
