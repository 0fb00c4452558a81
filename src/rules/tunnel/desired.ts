import { hash } from 'node:crypto';
import type { DesiredFirewall, DesiredIptun, DesiredTproxy } from '../../../projections/desired/contract.ts';
import type { ServiceId } from '../../vocabulary/brand.ts';
import { entersIpv6 } from '../shared/select.ts';

/** The tunnel carries what the other planes do not, by the same routes: so it follows from all three. */
export interface DesiredTunnels {
  readonly iptun: DesiredIptun;
  readonly firewall: DesiredFirewall;
  readonly tproxy: DesiredTproxy;
}

/** SHA-256 over the digests of the parts. */
export const tunnelDigest = (parts: readonly string[]): string => hash('sha256', parts.join('\n'), 'hex');

/** Whether a service that exits here may carry IPv6. One with an interface carries whatever arrives there. */
export const exitsIpv6 = ({ exits, routes }: DesiredTproxy): boolean =>
  exits.some(
    ({ has_interface, peer_id }) =>
      has_interface || routes.get(peer_id)?.some((one) => one.family === 'ipv6'),
  );

/** Whether a service without `keep_source` exits here. Only the clients of such services can have the same address. */
export const hidesClients = ({ exits }: DesiredTproxy): boolean =>
  exits.some(({ kept_sources }) => !kept_sources);

/** Whether any service may carry IPv6. */
export const carriesIpv6 = ({ firewall, tproxy, iptun }: DesiredTunnels): boolean =>
  entersIpv6(firewall) ||
  tproxy.exits.some((exit) => exit.has_interface) ||
  iptun.peers.some(({ peer_id }) => tproxy.routes.get(peer_id)?.some((one) => one.family === 'ipv6'));

/** The mark of the tunnel that each service enters here; 0 for a stopped service, which has none. */
export function marksOfServices({
  firewall,
  iptun,
}: {
  readonly firewall: Pick<DesiredFirewall, 'services'>;
  readonly iptun: DesiredIptun;
}): ReadonlyMap<ServiceId, number> {
  const tunnels = new Map(
    iptun.peers.flatMap(({ mark, services }) =>
      services.filter(({ standby }) => !standby).map(({ service_id }) => [service_id, mark] as const),
    ),
  );
  return new Map(firewall.services.map(({ service_id }) => [service_id, tunnels.get(service_id) ?? 0]));
}

/** Of the tunnels to the entries of services with `reject`. */
export const guardedEntries = ({ firewall }: Pick<DesiredTunnels, 'firewall'>): readonly number[] =>
  (firewall.guarded_peers ?? []).filter(({ is_entry }) => is_entry).map(({ mark }) => mark);

/** Of the tunnels whose peers are out of reach, and passed by. */
export const restingMarks = ({ iptun }: Pick<DesiredTunnels, 'iptun'>): readonly number[] =>
  iptun.peers.filter((peer) => peer.rests === true).map((peer) => peer.mark);
