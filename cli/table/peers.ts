import { PEER_SETTINGS } from '../../src/vocabulary/peer-settings.ts';
import type { Argument, Group } from '../command.ts';
import type { Flag } from '../parse/flag.ts';
import { flagOf } from '../parse/setting-flags.ts';
import { DRY_RUN, orDryRun } from './dry-run.ts';
import { COVERS } from './sites.ts';

const PEER: Argument = { name: 'PEER', required: true, summary: 'Id or name of a peer.', completes: 'peer' };

const ROLE_FLAGS = PEER_SETTINGS.filter(({ field }) =>
  ['role', 'reach', 'client_networks'].includes(field),
).map(flagOf);
const REPLACE: Flag = {
  name: 'replace',
  type: 'text',
  value: 'PEER',
  summary:
    "Remove the existing peer PEER, and put the new host in its place. The new host takes over the old peer's services, role, networks and uplinks.",
  completes: 'peer',
};

export const PEERS: Group = {
  name: 'peers',
  aliases: ['peer'],
  summary: 'The members of the cluster.',
  commands: [
    {
      name: 'peers list',
      aliases: ['peers ls'],
      summary: 'List the peers.',
      flags: [
        { name: 'local', type: 'boolean', summary: 'Show only the agent that the CLI connects to.' },
        { name: 'remote', type: 'boolean', summary: 'Show only the other peers.' },
      ],
      examples: [
        { line: 'arctic peers list', says: 'all members with their state' },
        { line: 'arctic peers list --remote --json', says: 'the other members, for a script' },
      ],
      json: { api: 'Peer', list: true },
      load: async () => (await import('../commands/peers.ts')).list,
    },
    {
      name: 'peers get',
      aliases: ['peers show'],
      summary: 'Show one peer.',
      description:
        "Shows a peer's settings, and the measurements of the path to that peer. The output also lists " +
        "the peer's uplinks, the network paths over them, and the current bottleneck of each active " +
        'service.',
      args: [PEER],
      examples: [{ line: 'arctic peers get london', says: 'show all details of one member' }],
      json: { api: 'PeerWithServices' },
      load: async () => (await import('../commands/peers.ts')).get,
    },
    {
      name: 'peers add',
      changes: true,
      summary: 'Add another agent to the cluster.',
      description:
        'Adds another agent to the cluster. Both agents must already have licenses for the same ' +
        "customer, and this agent must be able to reach the other agent's API port. To carry traffic, " +
        'open TCP and UDP port 61000 and UDP port 51840 on at least one of the two hosts. The output ' +
        'lists any closed ports. The other host must be unclaimed: bootstrapped within the last 24 hours, ' +
        'and without peers, invitations, services or sites. Among connected sites it becomes a limited member, unless ' +
        'you pass --role. A gateway that was bootstrapped again gets its former role and site. With an ' +
        "invitation in place of the address, this host joins the other agent's cluster.",
      args: [
        {
          name: 'HOST:PORT',
          required: true,
          summary: 'API address of the other agent, or an invitation token that the other agent issued.',
        },
      ],
      flags: [
        {
          name: 'name',
          type: 'text',
          value: 'NAME',
          summary: 'Name for the new peer (default: the name that it already has).',
        },
        ...ROLE_FLAGS,
        COVERS,
        REPLACE,
        {
          name: 'merge',
          type: 'boolean',
          summary:
            'Keep the peers, services and credentials of both clusters. If the other cluster is in use, give its invitation for a full member.',
        },
        {
          ...DRY_RUN,
          summary: 'Only list the peers, credentials and services of the other agent.',
        },
      ],
      examples: [
        { line: 'arctic peers add 10.0.0.2:8080', says: 'admit the agent on 10.0.0.2' },
        { line: 'arctic peers add [2001:db8::2]:8080 --name paris', says: 'by IPv6, with a name' },
        { line: 'arctic peers add 10.0.0.2:8080 --role limited', says: 'add it as a limited member' },
        { line: 'arctic peers add 10.0.0.2:8080 --trace', says: 'see the HTTP exchange when it fails' },
      ],
      json: { anyOf: [{ api: 'Peer' }, { api: 'MergePreview' }] },
      load: async () => (await import('../commands/peers.ts')).add,
    },
    {
      name: 'peers invite',
      changes: true,
      summary: 'Create an invitation for one host, or for an image of many.',
      description:
        "Prints an invitation token. On the new host, pass the token to 'arctic setup --join'. Setup " +
        'then fetches the license from this member, so the new host must be able to reach this member. ' +
        "If the new host is already bootstrapped, pass the token to 'arctic peers add' instead. The " +
        'token works once, and is shown only once. The new host becomes a full member, unless you set a ' +
        'role with --role or it inherits a role through --replace. If the sites of the cluster are connected, ' +
        'the new host becomes a limited member by default, and may create its own site unless you give --reach.',
      flags: [
        {
          name: 'expires',
          type: 'text',
          value: 'TIME',
          summary: 'Lifetime (default 24h, at most 30d, or 365d with --uses).',
        },
        {
          name: 'uses',
          type: 'integer',
          value: 'N',
          summary: "Share the token among N hosts. Each one gets nothing until you run 'arctic peers admit'.",
        },
        {
          name: 'site',
          type: 'text',
          value: 'SITE',
          summary: 'Make the new host the first or the second gateway of this existing site.',
          completes: 'site',
        },
        {
          name: 'standby-hub',
          type: 'boolean',
          summary: 'Make the new host a full member, and its site the standby hub.',
        },
        ...ROLE_FLAGS,
        COVERS,
        REPLACE,
      ],
      examples: [
        { line: 'arctic peers invite --expires 1h', says: 'print the command for the next host' },
        { line: 'arctic peers invite --uses 20 --expires 90d', says: 'one token for the image of 20 shops' },
        { line: 'arctic peers invite --role limited --reach 10.2.0.0/16', says: 'invite a branch' },
        {
          line: 'arctic peers invite --replace paris',
          says: 'invite a replacement for a failed branch host',
        },
      ],
      json: { api: 'NewInvitation' },
      load: async () => (await import('../commands/invitations.ts')).invite,
    },
    {
      name: 'peers waiting',
      summary: 'List the hosts that wait for admission.',
      description:
        "Lists the hosts that have a token of 'arctic peers invite --uses' from this member. This member sees each address. " +
        'A host states its name, MAC and LAN itself, and anybody with the token can state any.',
      examples: [{ line: 'arctic peers waiting', says: 'the hosts that have asked in the last 30 seconds' }],
      json: { api: 'WaitingHost', list: true },
      load: async () => (await import('../commands/waiting-hosts.ts')).list,
    },
    {
      name: 'peers admit',
      changes: true,
      summary: 'Admit a waiting host as a gateway of a site.',
      description:
        'The host joins within seconds, and is named after the site. If a gateway of the site does not respond, the command asks ' +
        'whether the host replaces it. At a site with a shared address, the host can also be the second gateway.',
      args: [
        { name: 'HOST', required: true, summary: "ID, address, MAC or name from 'arctic peers waiting'." },
      ],
      flags: [
        {
          name: 'site',
          type: 'text',
          value: 'SITE',
          required: true,
          summary: 'The site of the host.',
          completes: 'site',
        },
        { ...REPLACE, summary: 'Remove this gateway of the site, and put the host in its place.' },
      ],
      examples: [{ line: 'arctic peers admit 3fa85f64 --site shop17', says: 'a new shop, or its spare' }],
      json: { api: 'Invitation' },
      load: async () => (await import('../commands/waiting-hosts.ts')).admit,
    },
    {
      name: 'peers invitations',
      summary: 'List the invitations.',
      examples: [{ line: 'arctic peers invitations', says: 'valid, used, revoked and expired ones' }],
      json: { api: 'Invitation', list: true },
      load: async () => (await import('../commands/invitations.ts')).list,
    },
    {
      name: 'peers uninvite',
      changes: true,
      summary: 'Revoke an invitation that is unused or shared.',
      args: [{ name: 'INVITATION', required: true, summary: "Id from 'arctic peers invitations'." }],
      examples: [
        { line: 'arctic peers uninvite inv_01JD0000000000000000000000', says: 'revoke a leaked token' },
      ],
      json: { api: 'Invitation' },
      load: async () => (await import('../commands/invitations.ts')).revoke,
    },
    {
      name: 'peers update',
      changes: true,
      summary: 'Change the settings of a peer, such as its address, uplinks, client networks or role.',
      description:
        'Changes the settings of a peer for the whole cluster. A limited member may not change other peers. ' +
        'There, --address without other flags gives only this host a hint: it uses the address once the peer has proved its key there.',
      args: [PEER],
      flags: [...PEER_SETTINGS.map(flagOf), COVERS, DRY_RUN],
      examples: [
        { line: 'arctic peers update paris --name paris-1', says: 'rename' },
        { line: 'arctic peers update paris --address 203.0.113.9:8080', says: 'the peer has a new address' },
        {
          line: 'arctic peers update hq --address hq.example.com:8080',
          says: 'on a branch: find a head office that has moved',
        },
        {
          line: 'arctic peers update paris --tproxy-port 62000',
          says: "the peer's router forwards port 62000",
        },
        { line: 'arctic peers update paris --uplinks wan1,wan2', says: 'use both uplinks' },
        {
          line: 'arctic peers update paris --uplinks wan1 --standby-uplinks lte0',
          says: 'keep a metered uplink in reserve',
        },
        {
          line: 'arctic peers update paris --api-access internal',
          says: "accept only the recovery token on paris's API",
        },
        {
          line: 'arctic peers update paris --role limited --reach 10.2.0.0/16',
          says: 'make the peer a limited member',
        },
      ],
      json: orDryRun({ api: 'PeerWithLine' }),
      load: async () => (await import('../commands/peers.ts')).update,
    },
    {
      name: 'peers delete',
      changes: true,
      aliases: ['peers rm', 'peers remove'],
      summary: 'Remove a peer from the cluster.',
      description:
        'Removes a peer from the cluster. The peer cannot rejoin until a member adds it again. The ' +
        'command also revokes the credentials that were created on the removed peer, except the ' +
        'credential that you are using.',
      args: [PEER],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic peers delete paris --yes', says: 'remove the peer without a prompt' }],
      json: orDryRun({ api: 'RemovedPeer' }),
      load: async () => (await import('../commands/peers.ts')).remove,
    },
    {
      name: 'peers replace',
      changes: true,
      summary: 'Move the services of an old peer to a new one, and remove the old peer.',
      description:
        'Moves every service of an old peer to a new peer, and removes the old peer from the cluster. ' +
        'Use this command after you reinstall or replace a host, because the host then joins as a new ' +
        'peer. If the old peer was a limited member, the new peer gets the same restrictions. If both ' +
        "peers have the same address, the new peer takes the old peer's name. The new peer also takes " +
        "the old peer's uplinks, unless it has uplinks of its own.",
      args: [
        { ...PEER, name: 'OLD', summary: 'Id or name of the old peer.' },
        {
          ...PEER,
          name: 'NEW',
          required: false,
          summary:
            'The new peer. By default, this is the member that has the same address or name as the old peer.',
        },
      ],
      flags: [DRY_RUN],
      examples: [
        { line: 'arctic peers replace paris', says: 'paris was reinstalled and has joined again' },
        { line: 'arctic peers replace paris lyon --yes', says: 'another host takes over' },
      ],
      json: orDryRun({ api: 'ReplacedPeer' }),
      load: async () => (await import('../commands/replace.ts')).replace,
    },
    {
      name: 'peers remove-self',
      changes: true,
      summary: 'Make an agent leave its cluster. This acts on the agent that the CLI connects to.',
      flags: [DRY_RUN],
      examples: [
        {
          line: 'arctic peers remove-self --url http://10.0.0.2:8080',
          says: 'remove 10.0.0.2 from the cluster',
        },
      ],
      json: orDryRun({ schema: 'LEFT' }),
      load: async () => (await import('../commands/peers.ts')).removeSelf,
    },
  ],
};
