/** The access rules that a host enforces, and what it knows about the senders. Pure. */

import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { isHexIn } from '../../src/vocabulary/net/cidr.ts';
import { type AccessPolicy, accessPolicy, type Opening } from '../access/policy.ts';
import { uplinkPolicy } from '../access/uplink.ts';
import { hiddenAt, hiddenNetworks } from '../sites/mappings.ts';
import type { SiteView, Views } from '../views.ts';
import type { DesiredAccess, DesiredIptun } from './contract.ts';
import { memoEach } from './memo.ts';
import type { Relevant } from './relevant.ts';

/** The programs of a gateway may send from its real address, which must not count as one of another site with the same subnet. */
function withoutHidden(policy: AccessPolicy, site: SiteView | undefined): AccessPolicy {
  if (hiddenNetworks(site).length === 0) return policy;
  const isHidden = hiddenAt(site);
  const visible = memoEach((networks: readonly Cidr[]) => networks.filter((cidr) => !isHidden(cidr)));
  return {
    rules: policy.rules.map((rule) => ({ ...rule, sources: visible(rule.sources) })),
    listed: visible(policy.listed),
  };
}

/** Undefined if no rule denies anything, or if the host has neither a service nor a rule for its uplink. */
export function desiredAccess(
  views: Views,
  local: PeerId,
  { entries, exits, refusing }: Relevant,
  iptun: DesiredIptun,
): DesiredAccess | undefined {
  const { site_id, client_networks = [] } = views.peers.get(local) ?? {};
  const uplink = uplinkPolicy({ rules: views.accessRules(), sites: views.sites() }, site_id);
  if (entries.length + exits.length + refusing.length === 0 && uplink === undefined) return undefined;
  const policy = accessPolicy(views, 'with log-only');
  if (!policy.rules.some(({ action }) => action === 'deny')) return undefined;
  const peers = iptun.peers.map(({ peer_id, mark }) => {
    const { site_id: site, role, client_networks: own = [] } = views.peers.get(peer_id) ?? {};
    return { peer_id, mark, ...(site && { site }), ...(role && { limited_to: own as readonly Cidr[] }) };
  });
  const site = views.sites().get(site_id);
  return {
    ...withoutHidden(policy, site),
    ...(site_id && { site: site_id }),
    own: [...(client_networks as readonly Cidr[]), ...hiddenNetworks(site)],
    peers,
    ...(uplink && { uplink: { ...uplink, interfaces: [] } }),
  };
}

/** The sender of a connection that came from a peer. `source` is in hex. */
export const senderBehind = (
  { listed }: DesiredAccess,
  { site, limited_to }: DesiredAccess['peers'][number],
  source: string,
): Pick<Opening, 'source' | 'origin' | 'isForged'> => ({
  source,
  origin: site,
  isForged: limited_to !== undefined && isHexIn(listed, source) && !isHexIn(limited_to, source),
});
