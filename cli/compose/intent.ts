/** A file holds intent. Where a branch is, and which host serves it, is for the cluster to say. */
import type { Client } from '../client/client.ts';
import { Refusal } from '../failure.ts';
import { isRow } from '../fields.ts';
import type { ClusterState, MemberState } from './cluster-state.ts';
import { isMade } from './past.ts';
import { type ClusterSpec, peersOf } from './spec.ts';

/** Whether the member had this address, and has only moved by itself since. */
async function hasLeft(client: Client, { id }: MemberState, address: string): Promise<boolean> {
  const query = { entity: id, type: 'peer.registered,peer.admitted,peer.updated', order: 'desc' };
  try {
    for await (const event of client.pages('/v1/events', 'events', query)) {
      const then = isRow(event.data) ? event.data['address'] : undefined;
      if (then === address) return true;
      if (then !== undefined && isMade(event)) return false;
    }
  } catch (error) {
    // The credential may not read the log.
    if (!(error instanceof Refusal) || error.code !== 'FORBIDDEN') throw error;
  }
  return false;
}

/** After a redial, the file's address would send the cluster to a stranger. */
export async function withoutFormerAddresses(
  client: Client,
  spec: ClusterSpec,
  { members }: ClusterState,
): Promise<ClusterSpec> {
  const byName = new Map(members.map((member) => [member.name, member]));
  const peers = [];
  for (const peer of spec.peers) {
    const member = byName.get(peer.name);
    const differs = member !== undefined && ![member.address, ''].includes(peer.address);
    peers.push(differs && (await hasLeft(client, member, peer.address)) ? { ...peer, address: '' } : peer);
  }
  return { ...spec, peers };
}

/** A peer without an address is the member of that name. If there is none yet, the peer and its services wait. Pure. */
export function withMembers(spec: ClusterSpec, { members }: ClusterState) {
  const addresses = new Map(members.map(({ name, address }) => [name, address]));
  const awaited = new Set(
    spec.peers.flatMap(({ name, address }) => (address === '' && !addresses.has(name) ? name : [])),
  );
  const isHere = (name: string): boolean => !awaited.has(name);
  const completed: ClusterSpec = {
    ...spec,
    peers: spec.peers
      .filter(({ name }) => isHere(name))
      .map((peer) =>
        peer.address ? peer : { ...peer, address: addresses.get(peer.name) ?? '', shared_address: true },
      ),
    sites: spec.sites?.map((site) =>
      site.gateways.every(isHere)
        ? site
        : { ...site, gateways: site.gateways.filter(isHere), keepsGateways: true },
    ),
    services: spec.services.filter((service) => peersOf(service).every(isHere)),
  };
  const warnings = [...awaited].map(
    (name) => `peer '${name}' has no address and is no member, so its settings and services are left out`,
  );
  return { spec: completed, warnings };
}
