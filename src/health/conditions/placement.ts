import type { Condition, Instance } from '../contract.ts';
import type { Facts, PlacedService, Way } from '../facts.ts';

const PAGE = 'placement.md in the manual';

const ofServices =
  (select: (service: PlacedService, facts: NonNullable<Facts['placement']>) => Instance | undefined) =>
  ({ placement }: Facts) =>
    placement?.services.flatMap((service) => {
      const instance = select(service, placement);
      return instance === undefined ? [] : [{ subject: service.name, ...instance }];
    });

const loopRemedy = ({ gateway }: Way): string =>
  `Remove the route to this host from ${gateway}. Put it on the clients, or use a policy route that excludes this host; see ${PAGE}.`;

/** The way of the clients' packets to this host, and onwards. Only doctor has these facts. */
export const PLACEMENT_CONDITIONS: readonly Condition[] = [
  {
    code: 'peer-routing-loop',
    severity: 'critical',
    area: 'peers',
    summary: 'A router returns the packets for a peer to this host.',
    symptoms: ['Peers cannot communicate', 'Connection timeout'],
    dependsOn: [],
    detect: ({ placement }) =>
      placement?.peers
        .filter(({ way }) => way.loops)
        .map(({ name, way }) => ({
          subject: name,
          text: `a routing loop cuts off peer ${name}: the router ${way.gateway} returns packets for ${way.address} to this host.`,
          remedy: loopRemedy(way),
        })),
  },
  {
    code: 'service-routing-loop',
    severity: 'warning',
    area: 'services',
    summary:
      "A router returns the packets for a service's network to this host, so the service cannot be bypassed.",
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofServices(({ name, ways }, { peers }) => {
      const way = ways.find(
        ({ loops, gateway }) =>
          loops && !peers.some((peer) => peer.way.loops && peer.way.gateway === gateway),
      );
      return (
        way && {
          text: `service ${name} has a routing loop: the router ${way.gateway} returns packets for ${way.network} to this host. While the exit is down, clients cannot go directly.`,
          remedy: loopRemedy(way),
        }
      );
    }),
  },
  {
    code: 'service-network-unrouted',
    severity: 'warning',
    area: 'services',
    summary: 'This host has no route to the far network of a service.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofServices(({ name, side, ways }, { device }) => {
      const way = ways.find((one) => one.device === undefined);
      if (way === undefined) return undefined;
      const effect =
        side === 'entry'
          ? "Its own connections to that network fail, and the clients' UDP may fail"
          : "The clients' UDP may fail";
      return {
        text: `this host has no route to ${way.network}, the far network of service ${name}. ${effect}.`,
        remedy: `Add any route, such as 'ip route add ${way.network} dev ${device ?? 'INTERFACE'}'. Add it to the host's network configuration too.`,
      };
    }),
  },
  {
    code: 'service-bridged',
    severity: 'warning',
    area: 'services',
    summary: 'A bridge of this host passes traffic that a service would carry.',
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed'],
    dependsOn: [],
    detect: ofServices(({ name, side, ways, hasClient }) => {
      const way = ways.find(({ bridgePorts }) => bridgePorts.length > 1);
      return way && side === 'entry' && hasClient !== true
        ? {
            text: `service ${name} does not capture traffic that crosses the bridge ${way.device} (${way.bridgePorts.slice(0, 4).join(', ')}). That traffic is not encrypted, even with on_failure reject.`,
            remedy: `Give the clients behind the bridge a route to ${way.network} via this host's address; see ${PAGE}.`,
          }
        : undefined;
    }),
  },
  {
    code: 'service-unused',
    severity: 'info',
    area: 'services',
    summary: 'No other host has used a service since the agent started.',
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed'],
    dependsOn: ['service-bridged', 'service-without-route', 'service-without-peer', 'service-failed'],
    detect: ofServices(({ name, hasClient }) =>
      hasClient === false
        ? {
            text: `no other host has made a TCP connection through service ${name} since the agent started.`,
            remedy: `The clients' packets must reach this host. Make it their gateway, or give them a route to it. See ${PAGE}.`,
          }
        : undefined,
    ),
  },
];
