import { splitAddress } from '../../../events/net/address.ts';
import { MAX_SKEW_MS } from '../../../events/time/hlc.ts';
import type { Condition } from '../contract.ts';
import type { Facts, PeerFacts } from '../facts.ts';
import { curlOf, handshakeRemedy, mayBeAlive, successorOf } from './handshake-advice.ts';
import { ofContacts, ofPeers, ofPeersWith } from './of-peers.ts';

const namesOf = (ids: readonly string[] | null | undefined, { peers = [] }: Facts): string =>
  [...new Set(ids)].map((id) => peers.find((one) => one.id === id)?.name ?? id).join(', ') ||
  'another member';

/** The peer answers but receives nothing, and another condition names the cause. */
function isExplained(peer: PeerFacts, { membership }: Facts): boolean {
  if (peer.reasonCode !== 'other_history' && peer.reasonCode !== 'receives_nothing') return false;
  // Only the agent knows the causes, and a check from outside gets its conditions.
  if (peer.stalled === undefined || (membership?.forkedAt ?? membership?.ownFork) !== undefined) return true;
  const hasCause =
    peer.stalled !== null || peer.unwritable === true || Math.abs(peer.clockSkewMs ?? 0) > MAX_SKEW_MS;
  return peer.reasonCode === 'receives_nothing' && hasCause;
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
                "Add it again from a member ('arctic peers add HOST:PORT'). Behind NAT, set it up anew: 'arctic agent uninstall --purge' here, and 'arctic peers invite --replace NAME' on a full member.",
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
    detect({ membership }) {
      if (membership === undefined) return undefined;
      const { forkedAt, ownFork } = membership;
      if (forkedAt !== undefined)
        return [
          {
            text: `this host's key signed two histories: all hosts ignore its events from number ${forkedAt} on, and this host refuses changes.`,
            remedy:
              'Find the cloned machine or the restored database that has its key. Then run ' +
              "'arctic peers delete PEER_ID' on another full member, bootstrap this host again, and add it.",
          },
        ];
      if (!ownFork?.refusesChanges) return [];
      return [
        {
          text: `this host's key signed two histories: ${ownFork.holders.join(', ') || 'a member'} holds other events from number ${ownFork.seq} on, so this host refuses changes.`,
          remedy:
            "Stop any copy of this machine. Then run 'arctic cluster rewind' here: it lists the changes that it would drop, and then takes the members' history.",
        },
      ];
    },
  },
  {
    code: 'lost-history-found',
    severity: 'critical',
    area: 'peers',
    summary: 'A host that is no member holds a history that this host has lost, and was admitted in it.',
    symptoms: ['Peers cannot communicate'],
    dependsOn: ['left-cluster', 'own-history-forked'],
    detect({ membership }) {
      const fork = membership?.ownFork;
      if (fork === undefined || fork.refusesChanges) return membership && [];
      const names = fork.holders.join(', ');
      return [
        {
          text: `${names} joined in a history that this host lost in a restore or a snapshot, from its event ${fork.seq} on. This host has made other changes since, so ${names} is no member and is cut off.`,
          remedy:
            `To take that history back, run 'arctic cluster rewind' here: it first lists the changes that it would drop. ` +
            `To keep this one, run 'arctic cluster rewind --members', and set ${names} up again with a new invitation.`,
        },
      ];
    },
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
                "Follow the step that the message names, or wait if it names none. Without a credential that this host knows, add '--recovery-token-file /etc/arctic/recovery.token'.",
            },
          ]),
  },
  {
    code: 'peer-set-aside',
    severity: 'critical',
    area: 'peers',
    summary: 'The cluster has more peers than its license allows; the newest peer is set aside.',
    symptoms: ['Node limit exceeded'],
    dependsOn: [],
    detect: ({ membership }) =>
      membership?.setAside.map(({ name, local, reason }) => ({
        subject: name,
        text: `${local ? 'this host' : `peer ${name}`} is ${reason}.`,
        remedy:
          "Remove a peer that is not used ('arctic peers delete PEER_ID --yes'), or install a license with a higher limit.",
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
    detect: ofContacts((peer, facts) => {
      const { id, name, address, state, reason, tried } = peer;
      if (state !== 'unreachable' || isExplained(peer, facts)) return undefined;
      const why = reason ?? tried?.api ?? 'it does not answer';
      const code = reason === null ? tried?.apiCode : peer.reasonCode;
      if (peer.reachedBy === 'member') {
        const hub = namesOf(peer.reachedThrough?.slice(0, 1), facts);
        return {
          text: `peer ${name} (${address}) shares a service with this host, but neither reaches the other: ${why}.`,
          remedy:
            `Both reach ${hub}. Replace the service by two that chain through ${hub} (nat.md), ` +
            'or open the ports of one of the two hosts.',
        };
      }
      const successor =
        code === 'invalid_signature' && !mayBeAlive(peer, facts) ? successorOf(peer, facts) : undefined;
      if (successor !== undefined)
        return {
          text: `peer ${name} (${address}) no longer exists: its address now belongs to ${successor === name ? 'a new peer with the same name' : successor}.`,
          remedy: `'arctic peers replace ${id}' moves its services to ${successor}, and removes the old peer.`,
        };
      return {
        text: `peer ${name} (${address}) is unreachable: ${why}.`,
        remedy: handshakeRemedy(code, peer, facts),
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
    detect: ofContacts((peer, facts) => {
      const { name, address, state, reason } = peer;
      if (state !== 'pending') return undefined;
      return {
        text: `peer ${name} (${address}) has not completed a handshake with this host yet${reason === null ? '' : `: ${reason}`}.`,
        remedy: `Wait for the next heartbeat, or run 'arctic cluster sync'. If that does not help: ${handshakeRemedy(peer.reasonCode, peer, facts)}`,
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
    detect: ofPeers(({ id, name, address, reason, forkedAt, reportsFork }) => {
      if (forkedAt !== undefined)
        return {
          text: `peer ${name} (${address}) ${reason}.`,
          remedy:
            'Find the cloned machine or the restored database that has its key. Then, on a full member, run ' +
            `'arctic peers delete ${id}' at once: the removals, limits and revocations that ${name} made since the fork count again only then. ` +
            `Bootstrap that host again, add it with --replace ${id}, and repeat its other changes.`,
        };
      if (!reportsFork) return undefined;
      return {
        text: `peer ${name} (${address}) has found a second history of its own, and refuses changes.`,
        remedy: `Nothing is to be done on this host. On ${name}, run 'arctic cluster rewind'.`,
      };
    }),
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
              "Its database was altered, or its key was copied. Run 'arctic doctor' and 'arctic log verify' there. Then, on a full member, run " +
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
    detect: ofContacts((peer) => {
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
      const hubs = namesOf(
        far.flatMap(({ reachedThrough }) => reachedThrough?.slice(0, 1) ?? []),
        facts,
      );
      return [
        {
          text: `this host reaches ${firstNames(far)} only through ${hubs}.`,
          remedy:
            'Configuration changes and --peer still work. For traffic between the sites, chain two services through a hub (nat.md).',
        },
      ];
    },
  },
  {
    code: 'peer-not-quantum-safe',
    severity: 'info',
    area: 'peers',
    summary: 'The session with a peer uses no post-quantum key exchange.',
    symptoms: [],
    dependsOn: [],
    detect(facts) {
      const old = facts.peers?.filter(({ keyExchange }) => keyExchange === 'X25519');
      if (!old?.length) return old && [];
      return [
        {
          text: `the keys with ${firstNames(old)} follow from X25519 alone, so a later quantum computer could read recorded traffic.`,
          remedy: 'Upgrade those agents to 1.8 or later, which adds ML-KEM-768.',
        },
      ];
    },
  },
];

function firstNames(peers: readonly { readonly name: string }[]): string {
  const names = peers.slice(0, 6).map(({ name }) => name);
  return names.join(', ') + (peers.length > names.length ? ` and ${peers.length - names.length} more` : '');
}
