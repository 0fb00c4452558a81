import { asFullMember, asRoot, on, step } from '../../vocabulary/remedy.ts';
import type { Condition, Instance } from '../contract.ts';
import type { Facts, PlacedService } from '../facts.ts';
import { about, aboutNamed } from './of-facts.ts';

const ofServices =
  (select: (service: PlacedService, facts: NonNullable<Facts['placement']>) => Instance | undefined) =>
  ({ placement }: Facts) =>
    placement?.services.flatMap((service) => {
      const instance = select(service, placement);
      return instance === undefined ? [] : [{ ...about('service', service), ...instance }];
    });

/** The way of the clients' packets to this host, and onwards. Only doctor has these facts. */
export const PLACEMENT_CONDITIONS: readonly Condition[] = [
  {
    code: 'peer-routing-loop',
    severity: 'critical',
    area: 'peers',
    summary: 'A routing loop blocks traffic to a peer: the router sends the packets back to this host.',
    symptoms: ['Peers cannot communicate', 'Connection timeout'],
    detect: (facts) =>
      facts.placement?.peers
        .filter(({ way }) => way.loops)
        .map(({ name, way }) => ({
          ...aboutNamed('peer', name, facts),
          text: `a routing loop cuts off peer ${name}: the router ${way.gateway} returns packets for ${way.address} to this host.`,
          steps: [
            on(
              `the router ${way.gateway}`,
              step(
                "Keep the route to this host, and add a host route that sends the peer's own address over the WAN.",
                `ip route add ${way.address} via WAN_GATEWAY`,
              ),
            ),
          ],
        })),
  },
  {
    code: 'service-routing-loop',
    severity: 'warning',
    area: 'services',
    summary:
      "The router sends packets for a service's remote network back to this host. If the service is ever bypassed, its traffic will loop between the router and this host.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServices(({ id, name, side, ways }, { peers }) => {
      const way = ways.find(
        ({ loops, gateway }) =>
          loops && !peers.some((peer) => peer.way.loops && peer.way.gateway === gateway),
      );
      if (way === undefined || side === 'exit') return undefined;
      return {
        text: `service ${name} cannot be bypassed: the router ${way.gateway} returns packets for ${way.network} to this host. While the exit is down, that traffic loops between the two.`,
        steps: [
          asFullMember(
            'If Arctic is the only path to that network, keep the route, and reject the traffic during an outage.',
            `arctic services update ${id} --on-failure reject`,
          ),
          on(
            `the router ${way.gateway}`,
            step('To bypass Arctic over another path, use a policy route. See placement.md in the manual.'),
          ),
        ],
        // A private network rarely has another path.
        ...(way.isPrivate && { severity: 'info' }),
      };
    }),
  },
  {
    code: 'service-network-unrouted',
    severity: 'warning',
    area: 'services',
    summary: "This host has no route to a service's remote network.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServices(({ name, side, ways }, { device }) => {
      const way = ways.find((one) => one.device === undefined);
      if (way === undefined) return undefined;
      const effect =
        side === 'entry'
          ? "This host's own connections to that network fail, and the clients' UDP may fail"
          : "The clients' traffic may fail";
      return {
        text: `this host has no route to ${way.network}, the remote network of service ${name}. ${effect}.`,
        steps: [
          asRoot(
            "Add a kernel route to the remote network, over any interface. Also save the route in the host's network configuration.",
            `ip route add ${way.network} dev ${device ?? 'INTERFACE'}`,
          ),
        ],
      };
    }),
  },
  {
    code: 'service-bridged',
    severity: 'warning',
    area: 'services',
    summary: "A service's traffic crosses a bridge on this host. The agent intercepts only routed traffic.",
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed'],
    detect: ofServices(({ name, side, ways, hasClient }) => {
      const way = ways.find(({ bridgePorts }) => bridgePorts.length > 1);
      return way && side === 'entry' && hasClient !== true
        ? {
            text:
              `service ${name} does not capture traffic that crosses the bridge ${way.device} ` +
              `(${way.bridgePorts.slice(0, 4).join(', ')}). That traffic is not encrypted, even if the service ` +
              "is set to 'reject'.",
            steps: [
              on(
                'the clients behind the bridge',
                step(
                  `Add a route to ${way.network} via this host's address. See placement.md in the manual.`,
                ),
              ),
            ],
          }
        : undefined;
    }),
  },
  {
    code: 'service-dhcp-relay',
    severity: 'warning',
    area: 'services',
    summary:
      "ISC dhcrelay forwards to a DHCP server behind a service, but cannot receive that server's replies.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServices(({ name, dhcrelayServer: server }) =>
      server === undefined
        ? undefined
        : {
            text: `DHCP clients get no lease from ${server} through service ${name}. ISC dhcrelay on this host listens only on Ethernet interfaces, and the replies arrive on a tunnel.`,
            steps: [
              asRoot(
                "Stop dhcrelay, and relay with dnsmasq. Give it this host's address on the clients' LAN.",
                `dnsmasq --port=0 --dhcp-relay=LAN_ADDRESS,${server}`,
              ),
              step('Or run dhcrelay on another host of the LAN.'),
            ],
          },
    ),
  },
  {
    code: 'service-unused',
    severity: 'info',
    area: 'services',
    summary:
      'No client has used a service since the agent started. Client traffic might not be routed through this host.',
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed'],
    detect: ofServices(({ name, hasClient }) =>
      hasClient === false
        ? {
            text: `no other host has made a TCP connection through service ${name} since the agent started.`,
            steps: [
              step(
                "Make sure that client traffic reaches this host. Either use this host as the clients' gateway, " +
                  'or give the clients a route through this host. See placement.md in the manual.',
              ),
            ],
          }
        : undefined,
    ),
  },
];
