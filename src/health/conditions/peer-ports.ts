/** The conditions about a peer's API, carrier and tunnel ports. */

import type { Fallback } from '../../../events/text/fallback-text.ts';
import { asFullMember, asRoot, on, step } from '../../vocabulary/remedy.ts';
import { portsReason } from '../closed-ports.ts';
import type { Condition } from '../contract.ts';
import type { PeerFacts } from '../facts.ts';
import { handshakeSteps } from './handshake-advice.ts';
import { ofContacts, ofPeers, ofPeersWith } from './of-peers.ts';

/** Neither the probes of the ports, which are rare, nor a service has found that no link can be made. */
const mayHaveLinks = ({ isCutOff, closedPorts }: PeerFacts): boolean =>
  isCutOff !== true && !closedPorts.some(({ protocol }) => protocol === 'tcp');

/** This host cannot dial the peer's carrier port, and need not: the peer dials this host. */
const dialsIn = (peer: PeerFacts): boolean =>
  peer.tried?.carrier !== undefined &&
  peer.state === 'active' &&
  peer.isMissed !== true &&
  mayHaveLinks(peer);

const PORTS_ADVICE = asFullMember(
  'The ports need to be open on only one of the two hosts. If a NAT router uses different public port numbers, tell Arctic those numbers.',
  'arctic peers update PEER --tproxy-port PORT --tunnel-port PORT',
);

/** `command` sets the public number of the closed port. */
const ofFallback = (fallback: Fallback, command: string, textOf: (name: string) => string, advice: string) =>
  ofPeers(({ name, fallbacks }) => {
    if (!fallbacks?.includes(fallback)) return undefined;
    const forwarded = asFullMember(
      'If a NAT router forwards the port under another number, give that number for the peer behind the router.',
      command,
    );
    return { text: textOf(name), steps: [step(advice), forwarded] };
  });

export const PEER_PORT_CONDITIONS: readonly Condition[] = [
  {
    code: 'peer-links-on-api-port',
    severity: 'info',
    area: 'peers',
    summary: "A peer's TPROXY_PORT is unreachable, so carried TCP uses the API port instead.",
    detect: ofFallback(
      'api_port',
      'arctic peers update PEER --tproxy-port PORT',
      (name) =>
        `TCP traffic to and from peer ${name} uses the API's port, because TPROXY_PORT is unreachable.`,
      'No action is needed, but the KCP transport is unavailable. To use KCP, open TPROXY_PORT for TCP and UDP. Traffic then moves to that port automatically.',
    ),
  },
  {
    code: 'peer-tunnel-over-tcp',
    severity: 'info',
    area: 'peers',
    summary: 'UDP to a peer is blocked, so the tunnel uses TCP instead.',
    detect: ofFallback(
      'tunnel_link',
      'arctic peers update PEER --tunnel-port PORT',
      (name) => `the tunnel to peer ${name} uses TCP, because UDP is blocked.`,
      'No action is needed. For better VoIP on a path with packet loss, open TUNNEL_PORT (UDP). The tunnel then switches back to UDP automatically.',
    ),
  },
  {
    code: 'peer-ports-closed',
    severity: 'warning',
    area: 'peers',
    summary: 'A firewall or NAT blocks ports that carry traffic between this host and a peer.',
    symptoms: ['Traffic is not being routed', 'Peers cannot communicate', 'High latency'],
    detect: ofContacts((peer) => {
      const { name, address, closedPorts } = peer;
      const closed = portsReason(closedPorts);
      return closed === null
        ? undefined
        : {
            text: `peer ${name} (${address}): ${closed}.`,
            steps: [
              step(
                'Open the listed ports in the firewall, or forward them on the NAT router. Arctic carries TCP ' +
                  'traffic over TPROXY_PORT, which needs both TCP and UDP. It carries other protocols over ' +
                  'TUNNEL_PORT, which needs only UDP.',
              ),
              PORTS_ADVICE,
              step('The agent retests the ports automatically, so you do not need to restart it.'),
            ],
          };
    }),
  },
  {
    code: 'peer-api-closed',
    severity: 'warning',
    area: 'peers',
    summary: "A peer's API port does not respond to this host.",
    symptoms: ['Peers cannot communicate'],
    detect: ofContacts((peer, facts) => {
      const { name, address, scheme, tried } = peer;
      if (tried?.api === undefined || !tried.resolves) return undefined;
      return {
        text: `the API of ${name} (${scheme}://${address}/livez) does not respond to this host: ${tried.api}.`,
        steps: handshakeSteps(tried.apiCode, peer, facts),
      };
    }),
  },
  {
    code: 'peer-carrier-closed',
    severity: 'critical',
    area: 'peers',
    summary: "A peer's TPROXY_PORT, which carries TCP traffic, is unreachable.",
    symptoms: ['Traffic is not being routed', 'High latency', 'TProxy engine not applying config'],
    detect: ofPeers((peer) => {
      const { name, tried } = peer;
      if (tried?.carrier === undefined || !tried.resolves || dialsIn(peer)) return undefined;
      // Idle links outlast the closing of their port, so the agent may not have moved them yet.
      const movesLinks = mayHaveLinks(peer);
      const effect = movesLinks
        ? "new connections use the API's port"
        : "accelerated connections fail, and the fallback to the API's port does not work either";
      const proxy = movesLinks
        ? ''
        : " Arctic can normally carry the traffic over the API's port instead, but not through a proxy that terminates TLS or a firewall that allows only TLS.";
      return {
        ...(movesLinks && { severity: 'info' as const }),
        text: `TCP ${tried.carrierPort} of ${name} (TPROXY_PORT) cannot be reached: ${tried.carrier}; ${effect}.`,
        steps: [step(`Open TCP ${tried.carrierPort} between the hosts.${proxy}`), PORTS_ADVICE],
      };
    }),
  },
  {
    code: 'peer-calls-back',
    severity: 'info',
    area: 'peers',
    summary:
      "This host cannot connect to a peer's TPROXY_PORT. Traffic is still carried, because the peer connects to this host instead.",
    detect: ofPeers((peer) =>
      dialsIn(peer)
        ? {
            text: `TCP ${peer.tried?.carrierPort} of ${peer.name} (TPROXY_PORT) cannot be reached: ${peer.tried?.carrier}. Traffic is still carried, because ${peer.name} connects to this host.`,
            steps: [
              step(
                "No action is needed as long as this host's ports stay open. If neither host can accept inbound connections, relay the traffic through a third host (a hub).",
              ),
            ],
          }
        : undefined,
    ),
  },
  {
    code: 'peer-tunnel-closed',
    severity: 'warning',
    area: 'peers',
    summary: "A peer's TUNNEL_PORT, which carries protocols other than TCP, is closed.",
    symptoms: ['Peers cannot communicate', 'IP tunnel not applying config'],
    detect: ofPeers((peer) => {
      const { name, tried } = peer;
      if (tried?.tunnel === undefined || !tried.resolves || dialsIn(peer)) return undefined;
      return {
        text: `UDP port ${tried.tunnelPort} (TUNNEL_PORT) on ${name} is closed: ${tried.tunnel}. As a result, only TCP is carried.`,
        steps: [
          step(`Open UDP ${tried.tunnelPort} between the hosts.`),
          on(name, asRoot('Check that the agent listens on that port.', 'ss -ulnp')),
          PORTS_ADVICE,
        ],
      };
    }),
  },
  {
    code: 'peer-kcp-silent',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer does not respond over KCP (UDP), so its services use TCP.',
    symptoms: ['High latency'],
    detect: ofPeersWith(
      'kcpSilent',
      ({ name, kcpSilent }) =>
        kcpSilent == null
          ? undefined
          : {
              text: `UDP port ${kcpSilent} (TPROXY_PORT) on ${name} does not respond to this host. Until that port responds, services use TCP instead of KCP.`,
              steps: [
                step(
                  `Open UDP ${kcpSilent} from this host to ${name}. If ${name} accepts no inbound connections, open this host's TPROXY_PORT for UDP instead.`,
                ),
              ],
            },
      ofContacts,
    ),
  },
  {
    code: 'peer-udp-throttled',
    severity: 'warning',
    area: 'peers',
    summary: "The path to a peer throttles UDP, so services with the transport 'auto' use TCP.",
    symptoms: ['High latency'],
    detect: ofPeersWith(
      'throttle',
      ({ name, throttle }) =>
        throttle == null
          ? undefined
          : {
              text: `UDP between this host and ${name} is throttled: ${throttle}. Services with the transport 'auto' now use TCP.`,
              steps: [
                step(
                  'Look for a UDP rate limit or flood protection on the routers, or ask your provider. Such a ' +
                    "limit also slows down non-TCP traffic, and any service that uses the 'kcp' transport.",
                ),
              ],
            },
      ofContacts,
    ),
  },
];
