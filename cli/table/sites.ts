import { LIST_EDITS, SITE_SETTINGS, type SiteField } from '../../src/vocabulary/site-settings.ts';
import type { Argument, Flag, Group } from '../command.ts';
import { flagOf } from '../parse/setting-flags.ts';
import { DRY_RUN, orDryRun } from './dry-run.ts';

const SITE: Argument = { name: 'SITE', required: true, summary: 'Id or name of a site.', completes: 'site' };

const OTHER_SITE: Argument = { ...SITE, name: 'OTHER', summary: 'Id or name of the other site.' };

export const COVERS: Flag = {
  name: 'covers',
  type: 'list',
  value: 'NAME,...',
  summary: 'Confirm that the networks may overlap those of these sites or peers.',
};

/** These flags differ from their keys in cluster.yaml. */
const AS_FLAG: Partial<Record<SiteField, Partial<Flag>>> = {
  gateways: { completes: 'peer' },
  shared_address: {
    type: 'text',
    summary: "The address that keepalived moves between two gateways; 'none' to clear it.",
  },
};
const SETTINGS: readonly Flag[] = SITE_SETTINGS.map((row) => ({
  ...flagOf(row),
  // An empty value clears a list that has a default.
  ...(row.kind === 'networks' && row.default && { type: 'list' }),
  ...AS_FLAG[row.field],
}));

const AS: Flag = {
  name: 'as',
  type: 'text',
  value: 'GROUP',
  summary: 'Put the networks that you name into this group, which access rules can use.',
};

const commands = () => import('../commands/sites.ts');

export const SITES: Group = {
  name: 'sites',
  aliases: ['site'],
  summary: 'Your offices, with their gateways and networks.',
  commands: [
    {
      name: 'sites list',
      aliases: ['sites ls'],
      summary: 'List the sites with their gateways, networks and state.',
      legends: [
        {
          title: 'States',
          rows: [
            ['connected', 'The site is connected, and a gateway responds.'],
            ['unreachable', 'No gateway responds, or this host cannot carry traffic to the site.'],
            ['not connected', "The sites have no hub. Run 'arctic sites connect'."],
            ['no gateway', 'Its last gateway was removed.'],
            ['waiting', 'The site has no gateway yet.'],
          ],
        },
      ],
      examples: [{ line: 'arctic sites list', says: 'all sites' }],
      json: { api: 'Site', list: true },
      load: async () => (await commands()).list,
    },
    {
      name: 'sites get',
      summary: 'Show a site, and the way of its traffic to other branches.',
      args: [SITE],
      examples: [
        { line: 'arctic sites get paris', says: 'its direct paths, and why other traffic takes the hub' },
      ],
      json: { api: 'SiteWithWays' },
      load: async () => (await commands()).get,
    },
    {
      name: 'sites create',
      changes: true,
      summary: 'Create a site, also before its gateway exists.',
      description:
        "By default, the gateway is the peer with the site's name, and the networks are its client networks. " +
        'Without such a peer, the site waits for a gateway, and traffic to its networks is blocked until then.',
      args: [{ name: 'NAME', required: true, summary: 'Name of the new site.' }],
      flags: [...SETTINGS.filter(({ name }) => name !== 'name'), AS, COVERS, DRY_RUN],
      examples: [
        {
          line: 'arctic sites create paris --networks 10.1.0.0/24',
          says: 'with the peer paris as its gateway',
        },
        { line: 'arctic sites create shop17 --networks 10.17.0.0/24', says: 'its gateway comes later' },
      ],
      json: orDryRun({ api: 'Site' }),
      load: async () => (await commands()).create,
    },
    {
      name: 'sites update',
      changes: true,
      summary: "Change a site's networks, gateways or name. All routes follow.",
      args: [SITE],
      flags: [
        ...LIST_EDITS.map(flagOf),
        {
          name: 'take-networks',
          type: 'networks',
          value: 'CIDR,...',
          summary: 'Move these networks here from their present sites.',
        },
        ...SETTINGS,
        AS,
        COVERS,
        DRY_RUN,
      ],
      examples: [
        {
          line: 'arctic sites update paris --add-networks 10.1.20.0/24',
          says: 'paris has a new VLAN',
        },
        {
          line: 'arctic sites update shop2 --networks 192.168.1.0/24=10.201.2.0/24',
          says: 'another site has the same subnet',
        },
        {
          line: 'arctic sites update paris --add-networks 10.1.5.0/24 --as tills',
          says: "the rules for 'tills' cover it",
        },
        {
          line: 'arctic sites update paris --add-local-networks 10.1.99.0/24',
          says: 'its guests stay local',
        },
        {
          line: 'arctic sites update rome --internet-through hub',
          says: "rome uses the hub's internet access",
        },
        { line: 'arctic sites update rome --take-networks 10.1.20.0/24', says: 'the VLAN has moved to rome' },
        {
          line: 'arctic sites update paris --gateways paris,paris-2 --shared-address 10.1.0.1',
          says: 'add a second gateway',
        },
      ],
      json: orDryRun({ api: 'Site' }),
      load: async () => (await commands()).update,
    },
    {
      name: 'sites rename',
      changes: true,
      summary: 'Rename a site, with the gateways and connections that are named after it.',
      description:
        "Names that you chose yourself stay. To rename the site alone, use 'arctic sites update --name'.",
      args: [SITE, { name: 'NAME', required: true, summary: 'The new name.' }],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic sites rename paris lyon', says: 'paris-hq becomes lyon-hq' }],
      json: orDryRun({ api: 'Site' }),
      load: async () => (await import('../commands/site-rename.ts')).rename,
    },
    {
      name: 'sites delete',
      changes: true,
      aliases: ['sites rm', 'sites remove'],
      summary: 'Delete a site, with its connections and all routes to it.',
      args: [SITE],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic sites delete paris', says: 'its gateway stays a member' }],
      json: orDryRun({ schema: 'DELETED_SITE' }),
      load: async () => (await commands()).remove,
    },
    {
      name: 'sites close',
      changes: true,
      summary: 'Delete a site, and remove its gateways from the cluster.',
      description:
        "Does the work of 'arctic sites delete' and 'arctic peers delete' in one change, and revokes the open invitations to the site. " +
        "The site's networks stay blocked until another site has them, or you release them.",
      args: [SITE],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic sites close paris', says: 'the office has closed' }],
      json: orDryRun({ api: 'ClosedSite' }),
      load: async () => (await commands()).close,
    },
    {
      name: 'sites keepalived',
      summary: "Print keepalived.conf for a site's two gateways.",
      description:
        'With this file, the shared address moves only when its gateway fails or loses its uplink. It stays there when the other gateway recovers.',
      args: [SITE],
      flags: [
        {
          name: 'gateway',
          type: 'text',
          value: 'PEER',
          summary: 'The gateway that the file is for (default: this host, or else both).',
          completes: 'peer',
        },
        {
          name: 'also',
          type: 'list',
          value: 'IP,...',
          summary: "The router addresses of the site's other LANs, which move with the shared address.",
        },
      ],
      examples: [
        {
          line: 'arctic sites keepalived paris > /etc/keepalived/keepalived.conf',
          says: 'on each gateway of paris',
        },
      ],
      json: { none: 'a file for keepalived' },
      load: async () => (await import('../commands/keepalived.ts')).keepalived,
    },
    {
      name: 'sites release',
      changes: true,
      summary: 'Stop blocking networks that have lost their site or route.',
      description:
        'A host keeps the traffic for every network that it has protected off the default route, also after the network has left its site or its service is deleted. ' +
        'After a release that traffic follows the default route, NOT encrypted.',
      args: [
        {
          name: 'CIDRS',
          required: true,
          repeats: true,
          summary: "Blocked networks, with commas between them. 'arctic sites list' shows them.",
        },
      ],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic sites release 10.1.9.0/24', says: "the provider's router now reaches it" }],
      json: orDryRun({ api: 'Sites' }),
      load: async () => (await commands()).release,
    },
    {
      name: 'sites connect',
      changes: true,
      summary: 'Connect all sites through a hub.',
      description:
        'Connects each branch with the hub, in both directions. The connections keep client addresses, and never send ' +
        'plaintext. From then on, each invited host becomes a connected site.',
      flags: [
        {
          name: 'hub',
          type: 'text',
          value: 'SITE',
          summary: "The head office (default: the present hub, or this host's site).",
          completes: 'site',
        },
        {
          name: 'standby-hub',
          type: 'text',
          value: 'SITE',
          summary: "A second hub, for the sites that cannot reach the head office; 'none' to remove it.",
          completes: 'site',
        },
        {
          name: 'branches-reach',
          type: 'text',
          value: 'SITES',
          choices: ['all', 'hub'],
          summary: 'Whether branches reach all sites, as they do at first, or only the hub.',
        },
        {
          name: 'direct-paths',
          type: 'text',
          value: 'MODE',
          choices: ['auto', 'off'],
          summary:
            "Whether branches that exchange traffic look for a path without the hub. They do in a new cluster, except with --adopt. 'off' keeps all traffic on the hub, apart from links.",
        },
        {
          name: 'adopt',
          type: 'boolean',
          summary:
            'First make a site of every peer with client networks, and replace the address routes between them.',
        },
        DRY_RUN,
      ],
      examples: [
        { line: 'arctic sites connect --standby-hub dr', says: 'survive the loss of the head office' },
        { line: 'arctic sites connect --branches-reach hub', says: 'keep the branches apart' },
        {
          line: 'arctic sites connect --direct-paths off',
          says: 'filter the traffic between branches at the hub',
        },
        {
          line: 'arctic sites connect --adopt --dry-run',
          says: 'preview the move of an existing cluster to sites',
        },
      ],
      json: orDryRun({ api: 'Sites' }),
      load: async () => (await commands()).connect,
    },
    {
      name: 'sites link',
      changes: true,
      summary: 'Keep a direct path between two branches up, also while it is idle.',
      description:
        'A link has its own connections and settings, and works with --direct-paths off too. Both branches may be behind NAT. ' +
        'Their traffic takes the hub while the direct path fails or is worse. The access rules still apply.',
      args: [SITE, OTHER_SITE],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic sites link paris rome', says: 'even the first packet skips the hub' }],
      json: orDryRun({ api: 'Sites' }),
      load: async () => (await import('../commands/site-links.ts')).link,
    },
    {
      name: 'sites unlink',
      changes: true,
      summary: 'End the link between two branches.',
      description: 'Their traffic takes the hub, unless they find a direct path by themselves.',
      args: [SITE, OTHER_SITE],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic sites unlink paris rome', says: 'connections that use the link are reset' }],
      json: orDryRun({ api: 'Sites' }),
      load: async () => (await import('../commands/site-links.ts')).unlink,
    },
    {
      name: 'sites disconnect',
      changes: true,
      summary: 'End the connections between the sites. The sites stay.',
      flags: [DRY_RUN],
      examples: [
        { line: 'arctic sites disconnect --dry-run', says: 'show the traffic that would lose its route' },
      ],
      json: orDryRun({ api: 'Sites' }),
      load: async () => (await commands()).disconnect,
    },
  ],
};
