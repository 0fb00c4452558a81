import { splitAddress } from '../../../events/address.ts';
import { supports } from '../../../events/features.ts';
import { MAX_SKEW_MS } from '../../../events/hlc.ts';
import { portsReason } from '../closed-ports.ts';
import type { Condition, Instance } from '../contract.ts';
import type { Facts, PeerFacts } from '../facts.ts';

const SKEW_NOTICE_MS = 5_000;
/** Events a peer may lag before it is worth a word; a round of gossip carries more. */
const LAG_NOTICE = 1_000;

const ofPeers = (select: (peer: PeerFacts, facts: Facts) => Instance | undefined) => (facts: Facts) =>
  facts.peers?.flatMap((peer) => {
    const instance = select(peer, facts);
    return instance === undefined ? [] : [{ subject: peer.name, ...instance }];
  });

/** The same for what only an agent can tell: who asks it from outside leaves that to its own report. */
const ofPeersWith =
  (field: 'kcpSilent' | 'rewrote' | 'unwritable' | 'stalled', select: Parameters<typeof ofPeers>[0]) =>
  (facts: Facts): readonly Instance[] | undefined =>
    facts.peers?.every((peer) => peer[field] !== undefined) === true ? ofPeers(select)(facts) : undefined;

const seconds = (ms: number): string => `${(Math.abs(ms) / 1000).toFixed(1)} s`;

const isOtherKey = (reason: string): boolean => reason.includes('invalid signature');

/** Who answers at the address of a peer in its stead: its host was bootstrapped again, and added. */
function successorOf({ id, address }: PeerFacts, { agent, peers }: Facts): string | undefined {
  if (agent?.address === address) return 'this host';
  return peers?.find((other) => other.id !== id && other.address === address && other.state === 'active')
    ?.name;
}

/** The advice while another agent answers at the address of a peer that may be alive: two sites can use one private address. */
function mayBeAlive({ id, heardBy }: PeerFacts, { peers = [] }: Facts): string | undefined {
  if (heardBy == null ? peers.length === 1 : heardBy.length === 0) return undefined;
  const names = heardBy
    ?.slice(0, 3)
    .map((member) => peers.find((one) => one.id === member)?.name ?? 'this host');
  const evidence =
    names === undefined
      ? "Other members may still hear the peer: check 'arctic peers list' on each."
      : `Keep the peer: it was recently heard by ${names.join(', ')}.`;
  return (
    `${evidence} From this host its address leads to another agent. ` +
    `If the two need a direct path, run 'arctic peers update ${id} --address HOST:PORT'.`
  );
}

/** This host cannot dial the peer's carrier port, and need not: the peer dials this host. */
const dialsIn = ({ tried, version, state, isMissed, closedPorts }: PeerFacts): boolean =>
  tried?.carrier !== undefined &&
  supports(version, 'announcedPorts') &&
  state === 'active' &&
  isMissed !== true &&
  !closedPorts.some(({ protocol }) => protocol === 'tcp');

const portsAdvice = ({ name, version }: PeerFacts): string =>
  typeof version === 'string' && !supports(version, 'announcedPorts')
    ? `${name} runs v${version}, which needs both directions, and dials its own port numbers whatever this host announces.`
    : "One direction is enough. If a NAT forwards other numbers, give them with 'arctic peers update PEER --tproxy-port PORT --tunnel-port PORT'.";

const namesOf = (ids: readonly string[] | null | undefined, { peers = [] }: Facts): string =>
  [...new Set(ids)].map((id) => peers.find((one) => one.id === id)?.name ?? id).join(', ') ||
  'another member';

/** To try by hand whether it answers; for that its certificate does not matter. */
const curlOf = ({ scheme, address }: Pick<PeerFacts, 'address' | 'scheme'>): string =>
  `curl ${scheme === 'https' ? '-k ' : ''}${scheme}://${address}/livez`;

/** The fix for each sentence of the troubleshooting page's handshake failures. */
function handshakeRemedy(reason: string, peer: PeerFacts, facts: Facts): string {
  const { id, address, scheme } = peer;
  const alive = (isOtherKey(reason) || reason.includes('is not bootstrapped')) && mayBeAlive(peer, facts);
  if (alive) return alive;
  if (reason.includes('license mismatch'))
    return `Compare 'arctic license status' here and with --url ${scheme}://${address}; re-bootstrap one of the two with the right license.`;
  // Its agent may be well, and the peer a name of the past: nothing is to be bootstrapped before that is known.
  if (isOtherKey(reason))
    return (
      `The agent there has another key. If it was bootstrapped again, run 'arctic peers delete ${id}', then ` +
      `'arctic peers add ${address}'. If not, its key was replaced or is damaged: re-bootstrap it.`
    );
  if (reason.includes('is not bootstrapped'))
    return (
      `The host there was reinstalled, or its database is gone. Restore a backup there ('arctic restore FILE'), or remove the old peer ` +
      `('arctic peers delete ${id}'), bootstrap the agent there, and 'arctic peers add ${address}'.`
    );
  if (reason.includes('has removed this host'))
    return "If the removal was intended, uninstall the agent: 'arctic agent uninstall'.";
  if (reason.includes('node limit'))
    return "Remove peers that are not used ('arctic peers list'), or install a license with a higher cap.";
  if (reason.includes('timeout'))
    return `Look for a firewall or NAT between the hosts, in both directions: '${curlOf(peer)}'.`;
  if (reason.includes('refused') || reason.includes('it stops'))
    return `Start the agent there ('systemctl start arctic') and open its port: '${curlOf(peer)}'.`;
  return `Check the path in both directions: '${curlOf(peer)}', then 'arctic cluster sync'.`;
}

export const PEER_CONDITIONS: readonly Condition[] = [
  {
    code: 'left-cluster',
    severity: 'critical',
    area: 'peers',
    summary: 'This host is no longer a member of its cluster.',
    symptoms: ['Peers cannot communicate'],
    dependsOn: [],
    detect: ({ membership }) =>
      membership &&
      (membership.local === 'left' || membership.local === 'removed'
        ? [
            {
              text: `this host ${membership.local === 'left' ? 'left' : 'was removed from'} its cluster: members ignore its changes, and its services are stopped.`,
              remedy:
                "Add it again from a member ('arctic peers add HOST:PORT'), or re-bootstrap it: stop, remove the database, start, bootstrap.",
            },
          ]
        : []),
  },
  {
    code: 'own-history-forked',
    severity: 'critical',
    area: 'peers',
    summary: "This host's key signed two histories.",
    symptoms: ['Nothing can be changed on this host'],
    dependsOn: ['left-cluster'],
    detect: ({ membership }) =>
      membership &&
      (membership.forkedAt === undefined
        ? []
        : [
            {
              text:
                `this host's key signed two histories: all hosts ignore its events from number ${membership.forkedAt} on, ` +
                'and this host refuses changes.',
              remedy:
                'Find the cloned machine or the restored database that has its key. Then run ' +
                "'arctic peers delete PEER_ID' on another member, bootstrap this host again, and add it.",
            },
          ]),
  },
  {
    code: 'changes-refused',
    severity: 'warning',
    area: 'peers',
    summary: 'This host refuses changes.',
    symptoms: ['Nothing can be changed on this host'],
    dependsOn: ['left-cluster', 'own-history-forked', 'host-is-clone'],
    detect: ({ membership }) =>
      membership &&
      (membership.hold === undefined
        ? []
        : [
            {
              text: `nothing can be changed on this host now: ${membership.hold}.`,
              remedy:
                'Follow the step that the message names, or wait if it names none. Other members still accept changes.',
            },
          ]),
  },
  {
    code: 'peer-set-aside',
    severity: 'critical',
    area: 'peers',
    summary: 'The cluster has more peers than its license has nodes; the last to join is set aside.',
    symptoms: ['Node limit exceeded'],
    dependsOn: [],
    detect: ({ membership }) =>
      membership?.setAside.map(({ name, local, reason }) => ({
        subject: name,
        text: `${local ? 'this host' : `peer ${name}`} is ${reason}.`,
        remedy:
          "Remove a peer that is not used ('arctic peers delete PEER_ID --yes'), or install a license with a higher cap.",
      })),
  },
  {
    code: 'peer-name-unresolved',
    severity: 'warning',
    area: 'peers',
    summary: "A peer's address does not resolve.",
    symptoms: ['DNS resolution'],
    dependsOn: [],
    detect: ofPeers(({ name, address, tried }) =>
      tried === undefined || tried.resolves
        ? undefined
        : {
            text: `the address of ${name}, ${address}, does not resolve on this host.`,
            remedy: `Check the resolvers ('nslookup ${splitAddress(address).host}'), or set ADVERTISE_ADDRESS on that peer to an IP address and restart its agent.`,
          },
    ),
  },
  {
    code: 'peer-unreachable',
    severity: 'critical',
    area: 'peers',
    summary: 'A peer is unreachable.',
    symptoms: [
      'Peers cannot communicate',
      'Connection refused',
      'Connection timeout',
      'License mismatch',
      'Invalid signature',
    ],
    dependsOn: ['peer-name-unresolved', 'peer-routing-loop', 'left-cluster'],
    detect: ofPeers((peer, facts) => {
      const { id, name, address, state, reason, tried } = peer;
      if (state !== 'unreachable') return undefined;
      const why = reason ?? tried?.api ?? 'it does not answer';
      if (peer.reachedBy === 'member') {
        const hub = namesOf(peer.heardBy?.slice(0, 1), facts);
        return {
          text: `peer ${name} (${address}) shares a service with this host, but neither reaches the other: ${why}.`,
          remedy:
            `Both reach ${hub}. Replace the service by two that chain through ${hub} (topologies.md), ` +
            'or open the ports of one of the two hosts.',
        };
      }
      const successor = isOtherKey(why) && !mayBeAlive(peer, facts) ? successorOf(peer, facts) : undefined;
      if (successor !== undefined)
        return {
          text: `peer ${name} (${address}) is gone: ${successor} answers there now.`,
          remedy: `'arctic peers delete ${id}' removes the old peer; ${successor} is not affected.`,
        };
      return {
        text: `peer ${name} (${address}) is unreachable: ${why}.`,
        remedy: handshakeRemedy(why, peer, facts),
      };
    }),
  },
  {
    code: 'peer-pending',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer has not completed a handshake yet.',
    symptoms: ['Peers cannot communicate', 'Peer already exists'],
    dependsOn: ['host-is-clone', 'peer-name-unresolved', 'peer-routing-loop', 'left-cluster'],
    detect: ofPeers((peer, facts) => {
      const { name, address, state, reason } = peer;
      if (state !== 'pending') return undefined;
      return {
        text: `peer ${name} (${address}) has not completed a handshake with this host yet${reason === null ? '' : `: ${reason}`}.`,
        remedy: `Wait for the next heartbeat, or run 'arctic cluster sync'. If that does not help: ${handshakeRemedy(reason ?? '', peer, facts)}`,
      };
    }),
  },
  {
    code: 'peer-forked',
    severity: 'critical',
    area: 'peers',
    summary: 'A peer signed two histories.',
    symptoms: ['Nothing can be changed on this host'],
    dependsOn: [],
    detect: ofPeers(({ id, name, address, reason, forkedAt }) =>
      forkedAt !== undefined
        ? {
            text: `peer ${name} (${address}) ${reason}.`,
            remedy:
              'Find the cloned machine or the restored database that has its key. Then run ' +
              `'arctic peers delete ${id}', bootstrap that host again, add it, and repeat its changes since the fork.`,
          }
        : undefined,
    ),
  },
  {
    code: 'peer-rewrote-past',
    severity: 'critical',
    area: 'peers',
    summary: 'A peer signed a checkpoint that contradicts the events it signed before.',
    symptoms: [],
    dependsOn: [],
    detect: ofPeersWith('rewrote', ({ id, name, address, rewrote }) =>
      rewrote == null
        ? undefined
        : {
            text:
              `peer ${name} (${address}) signed a checkpoint over its first ${rewrote.size} events that contradicts the events it sent ` +
              `this host: it changed its past. The evidence is in event ${rewrote.event}.`,
            remedy:
              "Its database was altered, or its key was copied. Run 'arctic log verify' there, then " +
              `'arctic peers delete ${id}', and bootstrap that host again.`,
          },
    ),
  },
  {
    code: 'peer-one-sided',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer is reached in one direction only, or only through other members.',
    symptoms: ['Peers cannot communicate', 'Connection timeout'],
    dependsOn: ['peer-name-unresolved', 'peer-routing-loop'],
    detect: ofPeers((peer) => {
      const { name, address, state, reason, forkedAt } = peer;
      if (state !== 'active' || reason === null || forkedAt !== undefined) return undefined;
      return {
        text: `peer ${name} (${address}): ${reason}.`,
        remedy: `Test both directions: '${curlOf(peer)}' here, and the same from there to this host; open or forward the port that does not answer.`,
      };
    }),
  },
  {
    code: 'peer-indirect',
    severity: 'info',
    area: 'peers',
    summary: 'Peers are reached only through another member.',
    symptoms: ['Peers cannot communicate'],
    dependsOn: [],
    detect(facts) {
      const far = facts.peers?.filter(({ state, reachedBy }) => state === 'active' && reachedBy === 'member');
      if (!far?.length) return far && [];
      const names = far.slice(0, 6).map(({ name }) => name);
      const more = far.length > names.length ? ` and ${far.length - names.length} more` : '';
      const hubs = namesOf(
        far.flatMap(({ heardBy }) => heardBy?.slice(0, 1) ?? []),
        facts,
      );
      return [
        {
          text: `this host reaches ${names.join(', ')}${more} only through ${hubs}.`,
          remedy:
            'Changes and --peer need nothing more. For traffic between the sites, chain two services through a hub (topologies.md).',
        },
      ];
    },
  },
  {
    code: 'peer-ports-closed',
    severity: 'warning',
    area: 'peers',
    summary: 'Ports that the traffic between two peers needs are closed.',
    symptoms: ['Traffic is not being routed', 'Peers cannot communicate', 'High latency'],
    dependsOn: ['peer-name-unresolved', 'peer-routing-loop'],
    detect: ofPeers((peer) => {
      const { name, address, closedPorts } = peer;
      const closed = portsReason(closedPorts);
      return closed === null
        ? undefined
        : {
            text: `peer ${name} (${address}): ${closed}.`,
            remedy:
              'Open these ports in the stated direction, or forward them on the NAT. TCP and UDP of TPROXY_PORT carry connections ' +
              `(UDP over KCP), UDP of TUNNEL_PORT other protocols. ${portsAdvice(peer)} The agent probes them again every six heartbeats.`,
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
        remedy: handshakeRemedy(tried.api, peer, facts),
      };
    }),
  },
  {
    code: 'peer-carrier-closed',
    severity: 'critical',
    area: 'peers',
    summary: 'The carrier port of a peer cannot be reached.',
    symptoms: ['Traffic is not being routed', 'High latency', 'TProxy engine not applying config'],
    dependsOn: ['peer-name-unresolved', 'peer-unreachable', 'peer-api-closed'],
    detect: ofPeers((peer) => {
      const { name, tried } = peer;
      if (tried?.carrier === undefined || !tried.resolves || dialsIn(peer)) return undefined;
      return {
        text: `TCP ${tried.carrierPort} of ${name} (TPROXY_PORT) cannot be reached: ${tried.carrier}; accelerated connections fail.`,
        remedy: `Open TCP ${tried.carrierPort} between the hosts. ${portsAdvice(peer)}`,
      };
    }),
  },
  {
    code: 'peer-calls-back',
    severity: 'info',
    area: 'peers',
    summary: 'The carrier port of a peer cannot be reached, so the peer has to dial this host.',
    symptoms: [],
    dependsOn: ['peer-name-unresolved'],
    detect: ofPeers((peer) =>
      dialsIn(peer)
        ? {
            text: `TCP ${peer.tried?.carrierPort} of ${peer.name} (TPROXY_PORT) cannot be reached: ${peer.tried?.carrier}; links between the two hosts must come from ${peer.name}.`,
            remedy:
              'Nothing, while the ports of this host are open. If neither can be dialed, chain two services through a hub.',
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
    dependsOn: ['peer-name-unresolved', 'peer-unreachable', 'peer-api-closed'],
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
    dependsOn: ['peer-name-unresolved', 'peer-unreachable', 'peer-api-closed'],
    detect: ofPeersWith('kcpSilent', ({ name, kcpSilent }) =>
      kcpSilent == null
        ? undefined
        : {
            text: `UDP ${kcpSilent} of ${name} (TPROXY_PORT) does not answer this host; its services over KCP are carried over TCP until it does.`,
            remedy: `Open UDP ${kcpSilent} between the hosts, in both directions.`,
          },
    ),
  },
  {
    code: 'peer-unwritable',
    severity: 'critical',
    area: 'peers',
    summary: 'A peer cannot store changes.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: ['peer-unreachable'],
    detect: ofPeersWith('unwritable', ({ name, unwritable }) =>
      unwritable
        ? {
            text: `peer ${name} cannot write its event log, so changes and revoked credentials do not take effect there.`,
            remedy: `Free disk space on ${name}, or run 'arctic doctor' there. The peer then catches up by itself.`,
          }
        : undefined,
    ),
  },
  {
    code: 'replication-stalled',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer answers, but changes do not pass between it and this host.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: ['peer-unreachable', 'peer-unwritable', 'peer-clock-skew', 'peer-changes-held'],
    detect: ofPeersWith('stalled', ({ name, stalled }) => {
      if (stalled == null) return undefined;
      const [behind, ahead] =
        stalled.behind === 'peer' ? [`peer ${name}`, 'this host'] : ['this host', `peer ${name}`];
      return {
        text: `${behind} has lacked changes that ${ahead} holds for ${Math.round(stalled.ms / 1000)} s, although heartbeats pass.`,
        remedy:
          `Run 'arctic doctor' on ${name}, and look for refused events in the agent's log on ${behind}. ` +
          'Check that large packets pass in both directions. Upgrade an agent older than v1.6.0.',
      };
    }),
  },
  {
    code: 'peer-lagging',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer lags far behind the log.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: ['peer-unreachable', 'peer-pending'],
    detect: ofPeers(({ name, lag }) =>
      lag < LAG_NOTICE
        ? undefined
        : {
            text: `peer ${name} lacks ${lag} events.`,
            remedy: "'arctic cluster sync' starts a gossip round; if the lag remains, read the peer's log.",
          },
    ),
  },
  {
    code: 'peer-clock-skew',
    severity: 'critical',
    area: 'clock',
    summary: "A peer's clock is off by more than 60 s; its changes are held back.",
    symptoms: ['Peers cannot communicate'],
    dependsOn: [],
    detect: ofPeers(({ name, clockSkewMs }) =>
      clockSkewMs === null || Math.abs(clockSkewMs) <= MAX_SKEW_MS
        ? undefined
        : {
            text: `the clock of ${name} is ${seconds(clockSkewMs)} ${clockSkewMs > 0 ? 'ahead of' : 'behind'} this host's; changes from the one ahead are held back.`,
            remedy:
              "Correct the wrong clock ('timedatectl', 'chronyc tracking') and synchronise both with NTP.",
          },
    ),
  },
  {
    code: 'peer-changes-held',
    severity: 'critical',
    area: 'clock',
    summary: "A peer's clock was ahead when it made its newest changes; they are held back.",
    symptoms: ['Peers cannot communicate'],
    dependsOn: ['peer-clock-skew'],
    detect: ofPeers(({ id, name, changesHeldUntil }) =>
      changesHeldUntil === undefined
        ? undefined
        : {
            text: `the newest changes made on ${name} are dated in the future, so they are held back here until ${changesHeldUntil}, together with its later changes.`,
            remedy:
              'Make changes on another member until then. If that is too long, replace the peer: run ' +
              `'arctic peers delete ${id}', bootstrap that host again, and add it.`,
          },
    ),
  },
  {
    code: 'peer-clock-off',
    severity: 'warning',
    area: 'clock',
    summary: "A peer's clock is off by more than 5 s.",
    symptoms: [],
    dependsOn: ['peer-clock-skew'],
    detect: ofPeers(({ name, clockSkewMs }) =>
      clockSkewMs === null || Math.abs(clockSkewMs) <= SKEW_NOTICE_MS
        ? undefined
        : {
            text: `the clock of ${name} is ${seconds(clockSkewMs)} ${clockSkewMs > 0 ? 'ahead of' : 'behind'} this host's.`,
            remedy: 'Synchronise both clocks with NTP; beyond 60 s changes are held back.',
          },
    ),
  },
];
