import { splitAddress } from '../../vocabulary/net/address.ts';
import { asFullMember, asOperator, asRoot, on, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import { MAX_SKEW_MS } from '../../vocabulary/time/hlc.ts';
import type { Condition } from '../contract.ts';
import type { Facts, PeerFacts } from '../facts.ts';
import { doctorOn, FREE_A_NODE } from '../steps.ts';
import { handshakeSteps, mayBeAlive, successorOf, tryPeer } from './handshake-advice.ts';
import { aboutNamed } from './of-facts.ts';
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

const FIND_COPY = step(
  'Find the other machine that uses the same key, such as a clone or a restored backup, and stop it.',
);

function siteLead({ site }: PeerFacts): string {
  if (site === undefined) return '';
  if (site.partner?.isActive) return `site ${site.name} runs on its gateway ${site.partner.name}, because `;
  return `site ${site.name} ${site.partner ? 'has lost a gateway' : 'is cut off'}, because `;
}

export const PEER_CONDITIONS: readonly Condition[] = [
  {
    code: 'left-cluster',
    severity: 'critical',
    area: 'peers',
    summary: 'This host left its cluster, or was removed from it.',
    symptoms: ['Peers cannot communicate'],
    detect: ({ membership }) =>
      membership &&
      (membership.local === 'left' || membership.local === 'removed'
        ? [
            {
              text: `this host ${membership.local === 'left' ? 'left' : 'was removed from'} its cluster: members ignore its changes, and its services are stopped.`,
              steps: [
                on('a full member', asFullMember('Add this host again.', 'arctic peers add HOST:PORT')),
                asRoot(
                  'If this host is behind NAT, a member cannot add it directly. In that case, first uninstall the agent and delete its data.',
                  'arctic agent uninstall --purge',
                ),
                on(
                  'a full member',
                  asFullMember('Then invite it again.', 'arctic peers invite --replace PEER'),
                ),
              ],
            },
          ]
        : []),
  },
  {
    code: 'own-history-forked',
    severity: 'critical',
    area: 'peers',
    summary:
      "There are two conflicting versions of this host's event history, usually because the machine was cloned or reverted to a snapshot.",
    symptoms: ['Nothing can be changed on this host'],
    detect({ membership }) {
      if (membership === undefined) return undefined;
      const { forkedAt, ownFork } = membership;
      if (forkedAt !== undefined)
        return [
          {
            text: `this host's key signed two conflicting histories. All hosts ignore its events, starting with event number ${forkedAt}, and this host is read-only.`,
            steps: [
              FIND_COPY,
              on('another full member', asFullMember('Remove this host.', 'arctic peers delete PEER')),
              step('Bootstrap this host again, and add it to the cluster.'),
            ],
          },
        ];
      if (!ownFork?.refusesChanges) return [];
      return [
        {
          text:
            `this host's key signed two conflicting histories: ${ownFork.holders.join(', ') || 'a member'} ` +
            `has a different version, starting with event number ${ownFork.seq}. This host is read-only.`,
          steps: [
            FIND_COPY,
            asOperator(
              "Replace this host's version of the history with the other members' version. The command first lists the changes that you would lose.",
              'arctic cluster rewind',
            ),
          ],
        },
      ];
    },
  },
  {
    code: 'lost-history-found',
    severity: 'critical',
    area: 'peers',
    summary:
      'This host was restored to an older state, so it no longer recognizes a member that joined the cluster later.',
    symptoms: ['Peers cannot communicate'],
    detect({ membership }) {
      const fork = membership?.ownFork;
      if (fork === undefined || fork.refusesChanges) return membership && [];
      const names = fork.holders.join(', ');
      return [
        {
          text:
            `${names} is no longer a member and is cut off, because this host was restored to a state from ` +
            `before ${names} joined. The restore lost this host's events from number ${fork.seq} on. This ` +
            'host has made new changes since the restore, so it cannot fetch the lost events automatically.',
          steps: [
            asOperator(
              'To get the lost events back, discard the changes that this host has made since the restore. The command lists those changes first.',
              'arctic cluster rewind',
            ),
            asOperator(
              `To keep this host's current history instead, make the other members discard the events that this host no longer has. Then set up ${names} again with a new invitation.`,
              'arctic cluster rewind --members',
            ),
          ],
        },
      ];
    },
  },
  {
    code: 'changes-refused',
    severity: 'warning',
    area: 'peers',
    summary:
      'This host is temporarily read-only, because it is still joining, it is missing some of its own events, or its clock is wrong.',
    symptoms: ['Nothing can be changed on this host'],
    detect: ({ membership }) =>
      membership &&
      (membership.hold === undefined
        ? []
        : [
            {
              text: `this host is read-only for now: ${membership.hold}.`,
              steps: [
                step(
                  'If the message above suggests a fix, apply it. Otherwise, wait until the host accepts changes again.',
                ),
                asRoot(
                  'If the agent refuses your credential, add the recovery token to each command.',
                  'arctic status --recovery-token-file /etc/arctic/recovery.token',
                ),
              ],
            },
          ]),
  },
  {
    code: 'peer-set-aside',
    severity: 'critical',
    area: 'peers',
    summary: 'The cluster has more peers than its license allows, so the newest peer is inactive.',
    symptoms: ['Node limit exceeded'],
    detect: (facts) =>
      facts.membership?.setAside.map(({ name, local, reason }) => ({
        ...aboutNamed('peer', name, facts),
        text: `${local ? 'this host' : `peer ${name}`} is ${reason}.`,
        steps: FREE_A_NODE,
      })),
  },
  {
    code: 'peer-name-unresolved',
    severity: 'warning',
    area: 'peers',
    summary: "A peer's host name does not resolve.",
    symptoms: ['DNS resolution'],
    detect: ofPeers(({ name, address, tried }) =>
      tried === undefined || tried.resolves
        ? undefined
        : {
            text: `the address of ${name}, ${address}, does not resolve on this host.`,
            steps: [
              step("Check this host's DNS resolvers.", `nslookup ${shellWord(splitAddress(address).host)}`),
              on(name, asRoot('Or set ADVERTISE_ADDRESS to an IP address, and restart the agent.')),
            ],
          },
    ),
  },
  {
    code: 'peer-unreachable',
    severity: 'critical',
    area: 'peers',
    summary: "This host cannot reach a peer. 'arctic doctor' shows the reason and the matching fix.",
    symptoms: [
      'Peers cannot communicate',
      'Connection refused',
      'Connection timeout',
      'License mismatch',
      'Invalid signature',
    ],
    detect: ofContacts((peer, facts) => {
      const { id, name, address, state, reason, tried } = peer;
      if (state !== 'unreachable' || isExplained(peer, facts)) return undefined;
      const why = reason ?? tried?.api ?? 'it does not answer';
      const code = reason === null ? tried?.apiCode : peer.reasonCode;
      if (peer.reachedBy === 'member') {
        const hub = namesOf(peer.reachedThrough?.slice(0, 1), facts);
        return {
          text: `peer ${name} (${address}) shares a service with this host, but neither host can reach the other: ${why}.`,
          steps: [
            step(
              `Both hosts can reach ${hub}. To relay the traffic, replace the service with two services: one ` +
                `from the entry to ${hub}, and one from ${hub} to the exit. Or open Arctic's ports on either ` +
                'of the two hosts. See nat.md in the manual.',
            ),
          ],
        };
      }
      const successor =
        code === 'invalid_signature' && !mayBeAlive(peer, facts) ? successorOf(peer, facts) : undefined;
      if (successor !== undefined)
        return {
          text: `peer ${name} (${address}) no longer exists: its address now belongs to ${successor === name ? 'a new peer with the same name' : successor}.`,
          steps: [
            asFullMember(
              `Move the old peer's services to ${successor}, and remove the old peer.`,
              `arctic peers replace ${id}`,
            ),
          ],
        };
      return {
        text: `${siteLead(peer)}peer ${name} (${address}) is unreachable: ${why}.`,
        ...(peer.site?.partner?.isActive && { severity: 'warning' }),
        steps: handshakeSteps(code, peer, facts),
      };
    }),
  },
  {
    code: 'peer-pending',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer has not completed a handshake with this host yet.',
    symptoms: ['Peers cannot communicate', 'Peer already exists'],
    detect: ofContacts((peer, facts) => {
      const { name, address, state, reason } = peer;
      // The loss of the full members is reported, and explains this.
      if (state !== 'pending' || peer.reasonCode === 'unreported') return undefined;
      return {
        text: `peer ${name} (${address}) has not completed a handshake with this host yet${reason === null ? '' : `: ${reason}`}.`,
        steps: [
          step('Wait half a minute. If the peer is still pending, follow the next steps.'),
          ...handshakeSteps(peer.reasonCode, peer, facts),
        ],
      };
    }),
  },
  {
    code: 'peer-forked',
    severity: 'critical',
    area: 'peers',
    summary:
      "There are two conflicting versions of a peer's event history, usually because the peer was cloned or reverted to a snapshot.",
    symptoms: ['Nothing can be changed on this host'],
    detect: ofPeers(({ id, name, address, forkedAt, reportsFork }) => {
      if (forkedAt !== undefined)
        return {
          text: `peer ${name} (${address}) signed two conflicting histories. All hosts ignore its events, starting with event number ${forkedAt}.`,
          steps: [
            FIND_COPY,
            asFullMember(
              `Remove ${name} from the cluster now. After its history forked, ${name} may have removed a ` +
                'peer, restricted a role or revoked a credential. Such changes do not take effect until you ' +
                `remove ${name}.`,
              `arctic peers delete ${id}`,
            ),
            asFullMember(
              'Bootstrap the removed host again, and add it to the cluster. Then repeat any changes that were ' +
                'made on that host after its history forked, because the cluster ignored them.',
              `arctic peers add HOST:PORT --replace ${id}`,
            ),
          ],
        };
      if (!reportsFork) return undefined;
      return {
        text: `peer ${name} (${address}) has found that its key signed two conflicting histories, and is read-only.`,
        steps: [on(name, asOperator("Adopt the members' history.", 'arctic cluster rewind'))],
      };
    }),
  },
  {
    code: 'peer-rewrote-past',
    severity: 'critical',
    area: 'peers',
    summary:
      "A peer's history no longer matches the events that the peer sent earlier. Either its database was modified, or someone copied its key.",
    detect: ofPeersWith('rewrote', ({ id, name, address, rewrote }) =>
      rewrote == null
        ? undefined
        : {
            text:
              `peer ${name} (${address}) signed a checkpoint (a hash of its first ${rewrote.size} events) that ` +
              'does not match the events that it sent earlier. Its history was rewritten. The evidence is in ' +
              `event ${rewrote.event}.`,
            steps: [
              doctorOn(name),
              on(
                name,
                asRoot(
                  "Check whether someone modified the peer's database. If the database is intact, someone has a copy of the peer's key.",
                  'arctic log verify',
                ),
              ),
              asFullMember('Remove the peer.', `arctic peers delete ${id}`),
              step('Bootstrap that host again, and add it to the cluster.'),
            ],
          },
    ),
  },
  {
    code: 'peer-one-sided',
    severity: 'warning',
    area: 'peers',
    summary:
      'Connections between this host and a peer work in only one direction, or only through other members.',
    symptoms: ['Peers cannot communicate', 'Connection timeout'],
    detect: ofContacts((peer) => {
      const { name, address, state, reason, forkedAt } = peer;
      if (state !== 'active' || reason === null || forkedAt !== undefined) return undefined;
      return {
        text: `peer ${name} (${address}): ${reason}.`,
        steps: [
          tryPeer(`Test the path to ${name}.`, peer),
          on(name, step('Test the path back to this host in the same way.')),
          step('Open or forward the port that does not respond.'),
        ],
      };
    }),
  },
  {
    code: 'peer-indirect',
    severity: 'info',
    area: 'peers',
    summary:
      'This host reaches some peers only through another member. This is normal between sites behind NAT.',
    symptoms: ['Peers cannot communicate'],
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
          steps: [
            step(
              'No action is needed, because configuration changes and CLI requests still reach these peers. ' +
                'Traffic to them must pass through a hub, as it does between connected sites. See one-way.md in the manual.',
            ),
          ],
        },
      ];
    },
  },
];

function firstNames(peers: readonly { readonly name: string }[]): string {
  const names = peers.slice(0, 6).map(({ name }) => name);
  return names.join(', ') + (peers.length > names.length ? ` and ${peers.length - names.length} more` : '');
}
