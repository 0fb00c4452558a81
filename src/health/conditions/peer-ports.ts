/** The conditions about a peer's API, carrier and tunnel ports. */
import { supports } from '../../../events/features.ts';
import { FALLBACK_TEXTS, type Fallback } from '../../../events/text/fallback-text.ts';
import { portsReason } from '../closed-ports.ts';
import type { Condition } from '../contract.ts';
import type { PeerFacts } from '../facts.ts';
import { handshakeRemedy } from './handshake-advice.ts';
import { ofPeers, ofPeersWith } from './of-peers.ts';

/** Neither the probes of the ports, which are rare, nor a service has found that no link can be made. */
const mayHaveLinks = ({ isCutOff, closedPorts }: PeerFacts): boolean =>
  isCutOff !== true && !closedPorts.some(({ protocol }) => protocol === 'tcp');

/** This host cannot dial the peer's carrier port, and need not: the peer dials this host. */
const dialsIn = (peer: PeerFacts): boolean =>
  peer.tried?.carrier !== undefined &&
  supports(peer.version, 'announcedPorts') &&
  peer.state === 'active' &&
  peer.isMissed !== true &&
  mayHaveLinks(peer);

const portsAdvice = ({ name, version }: PeerFacts): string =>
  typeof version === 'string' && !supports(version, 'announcedPorts')
    ? `${name} runs v${version}, which needs both directions open. It ignores announced ports and dials its own port numbers.`
    : "One direction is enough. If a NAT forwards other numbers, give them with 'arctic peers update PEER --tproxy-port PORT --tunnel-port PORT'.";

const ofFallback = (fallback: Fallback, remedy: string) =>
  ofPeers(({ name, fallbacks }) =>
    fallbacks?.includes(fallback) ? { text: `${FALLBACK_TEXTS[fallback].began(name)}.`, remedy } : undefined,
  );

export const PEER_PORT_CONDITIONS: readonly Condition[] = [
  {
    code: 'peer-links-on-api-port',
    severity: 'info',
    area: 'peers',
    summary: "Links with a peer use the API's port, because the carrier port cannot be reached.",
    symptoms: [],
    dependsOn: [],
    detect: ofFallback(
      'api_port',
      'No action is needed. KCP works only with TPROXY_PORT open for TCP and UDP; the links then return by themselves.',
    ),
  },
  {
    code: 'peer-tunnel-over-tcp',
    severity: 'info',
    area: 'peers',
    summary: 'The tunnel to a peer uses TCP, because UDP does not pass.',
    symptoms: [],
    dependsOn: [],
    detect: ofFallback(
      'tunnel_link',
      'No action is needed. On a lossy line calls are better with TUNNEL_PORT (UDP) open; the tunnel then returns by itself.',
    ),
  },
  {
    code: 'peer-ports-closed',
    severity: 'warning',
    area: 'peers',
    summary: 'Ports that the traffic between two peers needs are closed.',
    symptoms: ['Traffic is not being routed', 'Peers cannot communicate', 'High latency'],
    dependsOn: ['peer-name-unresolved', 'peer-routing-loop', 'peer-tunnel-over-tcp'],
    detect: ofPeers((peer) => {
      const { name, address, closedPorts } = peer;
      const closed = portsReason(closedPorts);
      return closed === null
        ? undefined
        : {
            text: `peer ${name} (${address}): ${closed}.`,
            remedy:
              'Open these ports in the stated direction, or forward them on the NAT. TPROXY_PORT carries TCP connections, ' +
              `over TCP or KCP (UDP). TUNNEL_PORT (UDP) carries other protocols. ${portsAdvice(peer)} The agent probes the ports again every six heartbeats.`,
          };
    }),
  },
  {
    code: 'peer-api-closed',
    severity: 'warning',
    area: 'peers',
    summary: "A peer's API does not answer this host.",
    symptoms: ['Peers cannot communicate'],
    dependsOn: ['peer-name-unresolved', 'peer-routing-loop', 'peer-unreachable'],
    detect: ofPeers((peer, facts) => {
      const { name, address, scheme, tried } = peer;
      if (tried?.api === undefined || !tried.resolves) return undefined;
      return {
        text: `${scheme}://${address}/livez of ${name} does not answer this host: ${tried.api}.`,
        remedy: handshakeRemedy(tried.apiCode, peer, facts),
      };
    }),
  },
  {
    code: 'peer-carrier-closed',
    severity: 'critical',
    area: 'peers',
    summary: 'The carrier port of a peer cannot be reached.',
    symptoms: ['Traffic is not being routed', 'High latency', 'TProxy engine not applying config'],
    dependsOn: ['peer-name-unresolved', 'peer-unreachable', 'peer-api-closed', 'peer-links-on-api-port'],
    detect: ofPeers((peer) => {
      const { name, tried } = peer;
      if (tried?.carrier === undefined || !tried.resolves || dialsIn(peer)) return undefined;
      // Idle links outlast the closing of their port, so the agent may not have moved them yet.
      const hasFallback = supports(peer.version, 'apiLinks');
      const movesLinks = hasFallback && mayHaveLinks(peer);
      const fails = `accelerated connections fail${hasFallback ? ", and no link has come up on the API's port either" : ''}`;
      const effect = movesLinks ? "new links use the API's port" : fails;
      const proxy =
        hasFallback && !movesLinks
          ? " A proxy that ends TLS, or a firewall that passes only TLS, stops links on the API's port."
          : '';
      return {
        ...(movesLinks && { severity: 'info' as const }),
        text: `TCP ${tried.carrierPort} of ${name} (TPROXY_PORT) cannot be reached: ${tried.carrier}; ${effect}.`,
        remedy: `Open TCP ${tried.carrierPort} between the hosts.${proxy} ${portsAdvice(peer)}`,
      };
    }),
  },
  {
    code: 'peer-calls-back',
    severity: 'info',
    area: 'peers',
    summary: 'The carrier port of a peer cannot be reached, so the peer has to dial this host.',
    symptoms: [],
    dependsOn: ['peer-name-unresolved', 'peer-links-on-api-port'],
    detect: ofPeers((peer) =>
      dialsIn(peer)
        ? {
            text: `TCP ${peer.tried?.carrierPort} of ${peer.name} (TPROXY_PORT) cannot be reached: ${peer.tried?.carrier}; links between the two hosts must come from ${peer.name}.`,
            remedy:
              'No action is needed while the ports of this host are open. If neither host can be dialed, chain two services through a hub.',
          }
        : undefined,
    ),
  },
  {
    code: 'peer-tunnel-closed',
    severity: 'warning',
    area: 'peers',
    summary: 'The tunnel port of a peer is closed.',
    symptoms: ['Peers cannot communicate', 'IP tunnel not applying config'],
    dependsOn: ['peer-name-unresolved', 'peer-unreachable', 'peer-api-closed', 'peer-tunnel-over-tcp'],
    detect: ofPeers((peer) => {
      const { name, tried } = peer;
      if (tried?.tunnel === undefined || !tried.resolves || dialsIn(peer)) return undefined;
      return {
        text: `UDP ${tried.tunnelPort} of ${name} (TUNNEL_PORT) is refused: ${tried.tunnel}; only TCP is carried.`,
        remedy: `Open UDP ${tried.tunnelPort} between the hosts; 'ss -ulnp' there shows the listening program. ${portsAdvice(peer)}`,
      };
    }),
  },
  {
    code: 'peer-kcp-silent',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer does not answer over KCP; its services go over TCP.',
    symptoms: ['High latency'],
    dependsOn: [
      'peer-name-unresolved',
      'peer-unreachable',
      'peer-api-closed',
      'peer-links-on-api-port',
      'peer-tunnel-over-tcp',
    ],
    detect: ofPeersWith('kcpSilent', ({ name, kcpSilent }) =>
      kcpSilent == null
        ? undefined
        : {
            text: `UDP ${kcpSilent} of ${name} (TPROXY_PORT) does not answer this host; its services over KCP are carried over TCP until it does.`,
            remedy: `Open UDP ${kcpSilent} from this host to ${name}. If ${name} accepts no inbound connections, open this host's TPROXY_PORT for UDP instead.`,
          },
    ),
  },
  {
    code: 'peer-udp-throttled',
    severity: 'warning',
    area: 'peers',
    summary: "The line to a peer throttles UDP; services with the transport 'auto' go over TCP.",
    symptoms: ['High latency'],
    dependsOn: ['peer-unreachable', 'peer-kcp-silent'],
    detect: ofPeersWith('throttle', ({ name, throttle }) =>
      throttle == null
        ? undefined
        : {
            text: `UDP between this host and ${name} is throttled: ${throttle}. Services with the transport 'auto' go over TCP.`,
            remedy:
              "Look for a UDP rate limit or flood protection in the routers, or ask the provider. The limit also slows the tunnel and services with the transport 'kcp'.",
          },
    ),
  },
];
