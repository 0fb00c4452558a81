/** Says where the tunnel can carry a TCP connection in place of the relay. Pure. */

import type {
  DesiredFirewall,
  DesiredIptun,
  DesiredTproxyService,
} from '../../projections/desired/contract.ts';

type Service = DesiredFirewall['services'][number];

const tunnelsOf = ({ peers }: DesiredIptun) =>
  new Map(
    peers.flatMap((peer) =>
      peer.services.flatMap(({ service_id, standby }) => (standby ? [] : [[service_id, peer] as const])),
    ),
  );

/** The tunnel masquerades the clients of a service without `keep_source`, also where the relay would show their addresses. */
export function markSpilling(
  entries: readonly DesiredTproxyService[],
  iptun: DesiredIptun,
): readonly DesiredTproxyService[] {
  const tunnels = tunnelsOf(iptun);
  return entries.map((entry) => {
    const tunnel = tunnels.get(entry.service_id);
    const works = tunnel?.peer_id === entry.peer_id && !tunnel.rests;
    return works && (!entry.fully_transparent || entry.kept_sources) ? { ...entry, spills: true } : entry;
  });
}

/** NAT would break the signature of a connection. */
export function withTunnels(
  services: readonly Service[],
  entries: readonly DesiredTproxyService[],
  iptun: DesiredIptun,
  appliesForwardRules: boolean,
): readonly Service[] {
  const tunnels = tunnelsOf(iptun);
  const keeping = new Set(
    entries.flatMap(({ service_id, kept_sources }) => (kept_sources ? service_id : [])),
  );
  return services.map((service) => {
    const tunnel = tunnels.get(service.service_id);
    if (tunnel === undefined) return service;
    return {
      ...service,
      ...(appliesForwardRules && { tunnel: tunnel.mark }),
      ...(keeping.has(service.service_id) && { tunnels_signed: true }),
    };
  });
}
