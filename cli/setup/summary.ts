/** The defaults of `arctic setup`, and the summary that shows them. Pure. */

import { isIP } from 'node:net';
import { join } from 'node:path';
import { MOST_IN_REACH } from '../../events/catalogue/role.ts';
import { uplinksText } from '../../events/text/uplink-text.ts';
import { networksOn } from '../../projections/desired/interface-roles.ts';
import { isPrivateAddress } from '../../projections/desired/public-address.ts';
import { isInternalInterface, isPrivate } from '../../projections/desired/site-networks.ts';
import { spelledNetworks } from '../../projections/sites/mappings.ts';
import { formatAddress, splitAddress } from '../../src/vocabulary/net/address.ts';
import type { DataPorts } from '../../src/vocabulary/net/data-ports.ts';
import { isMappingText } from '../../src/vocabulary/net/mapping.ts';
import type { BranchReach } from '../../src/vocabulary/sites.ts';
import { reachText } from '../../src/vocabulary/text/role-text.ts';
import { printable } from '../output/terminal.ts';
import {
  type Answers,
  expiryDate,
  type Joining,
  type NextHost,
  type Plan,
  type Transport,
} from './answers.ts';
import { hostOf, interfaceWith, lansOf, leftOutOf, localLansOf } from './lans.ts';
import { mayKeepSource, termsOf } from './site-rules.ts';
import type { World } from './world.ts';

/** A new certificate takes effect only in an agent that starts with it. */
const mayChooseTls = ({ running, settings }: World): boolean => !running && settings.tls === undefined;

/** The networks that the next host's setup offers for a service: the private ones, and the site's own public ones. */
export function ownNetworks(world: World, parent: string): readonly string[] {
  const all = world.interfaces.flatMap((one) => (isInternalInterface(one.name) ? [] : networksOn(one)));
  return [...new Set([...lansOf(world, { parent }), ...all.filter(isPrivate)])].slice(0, MOST_IN_REACH);
}

/** The wizard and scripts have the same defaults. */
export function planOf(world: World, answers: Answers, joining: Joining | null): Plan {
  const { standing, interfaces, hostName } = world;
  const advertised = splitAddress(world.settings.advertiseAddress ?? ':').host;
  const seenOn = interfaceWith(world, joining?.welcome?.seen ?? advertised);
  const isFirst = joining === null && !standing?.others;
  const parent = answers.parent ?? (seenOn ?? interfaces[0])?.name ?? '';
  const reach = answers.reach === undefined ? ownNetworks(world, parent) : answers.reach;
  return {
    joining,
    license: answers.license,
    name:
      standing?.name ?? answers.name ?? joining?.welcome?.replaces ?? joining?.welcome?.host_name ?? hostName,
    parent,
    address: answers.address,
    ...(answers.tproxyPort && { tproxyPort: answers.tproxyPort }),
    ...(answers.tunnelPort && { tunnelPort: answers.tunnelPort }),
    uplinks: answers.uplinks,
    tls: answers.tls ?? null,
    closed: answers.closed === true,
    reach: isFirst ? reach : null,
    ...(answers.nextClients && { nextClients: answers.nextClients }),
    ...(answers.nextHost && { nextHost: answers.nextHost }),
    ...(answers.site && { site: answers.site }),
    onFailure: answers.onFailure,
    ...(answers.keepSource &&
      (joining?.welcome?.replaces || mayKeepSource(termsOf(world, joining))) && { keepSource: true }),
    transport: answers.transport ?? 'auto',
  };
}

/** The address that other peers will be given. */
export function addressOf({ settings, interfaces, standing }: World, plan: Plan): string {
  const hosts = [interfaces.find(({ name }) => name === plan.parent), ...interfaces]
    .flatMap((one) => one?.addresses ?? [])
    .map(hostOf)
    .filter((host) => !/^(169\.254\.|fe[89ab])/i.test(host));
  const own = formatAddress({ host: hosts[0] ?? plan.name, port: settings.apiPort });
  return plan.address ?? standing?.address ?? settings.advertiseAddress ?? own;
}

/** The data ports that other peers will be given. */
export const portsOf = ({ settings }: World, plan: Plan): DataPorts => ({
  tproxy_port: plan.tproxyPort ?? settings.advertisePorts.tproxy_port,
  tunnel_port: plan.tunnelPort ?? settings.advertisePorts.tunnel_port,
});

/** The member saw an address that this host does not have, and nobody has said which one to use. */
export function isBehindNat(world: World, { joining, address }: Plan): boolean {
  const seen = joining?.welcome?.seen;
  if (!seen || address !== undefined || world.settings.advertiseAddress !== undefined) return false;
  return !/^(127\.|::1$)/.test(seen) && interfaceWith(world, seen) === undefined;
}

export interface Line {
  readonly key:
    | 'join'
    | 'role'
    | 'sites'
    | 'networks'
    | 'branchesReach'
    | 'sharedAddress'
    | 'name'
    | 'parent'
    | 'address'
    | 'ports'
    | 'uplinks'
    | 'tls'
    | 'reach'
    | 'nextClients'
    | 'nextHost'
    | 'onFailure'
    | 'transport'
    | 'keepSource'
    | 'license'
    | 'expires'
    | 'root';
  readonly text: string;
}

const line = (key: Line['key'], title: string, value: string): Line => ({
  key,
  text: `${title.padEnd(11)}${printable(value)}`,
});

function licenseLines({ now, standing }: World, { license, joining }: Plan): readonly Line[] {
  if (license?.kind === 'issue')
    return [
      line('license', 'License', `issued here to ${license.customer}, for ${license.maxNodes} hosts`),
      line('expires', 'Expires', expiryDate(license, now)),
      line('root', 'Root key', join(license.directory, 'root.key')),
    ];
  if (license?.kind === 'invited')
    return [line('license', 'License', `from ${joining?.welcome?.name}, until ${license.until}`)];
  if (license !== undefined) return [line('license', 'License', license.path)];
  return joining !== null && standing?.others === 0
    ? [line('license', 'License', 'the one installed here')]
    : [];
}

export const TRANSPORTS: Readonly<Record<Transport, string>> = {
  auto: 'auto: UDP on long or slow paths, else TCP',
  tcp: 'tcp: always TCP, with the least CPU time',
  kcp: 'kcp: UDP unless it is blocked',
};

export const NEXT_HOSTS: Readonly<Record<NextHost, string>> = {
  branch: 'a branch',
  'standby-hub': 'a standby hub, at another site',
  'second-gateway': 'a second gateway, at this site',
};

export const SOURCES = {
  hidden: "servers see the exit's address",
  kept: "servers see each client's address",
} as const;

/** More networks would not fit the line. */
const MOST_SHOWN = 2;

export function briefly(all: readonly string[], most = MOST_SHOWN): string {
  if (all.length === 0) return 'no networks';
  return `${all.slice(0, most).join(', ')}${all.length > most ? ` and ${all.length - most} more` : ''}`;
}

export const networksText = (items: readonly string[]): string =>
  items
    .map((item) => item.replace('=', ', seen by other sites as '))
    .join(items.some(isMappingText) ? '; ' : ', ');

export const BRANCH_REACH: Readonly<Record<BranchReach, string>> = {
  all: 'reach each other, through the head office',
  hub: 'reach only the head office',
};

/** The site of a host that is alone does not count once the host joins a cluster. */
const presentSite = ({ standing }: World, { joining }: Plan) =>
  joining?.welcome ? undefined : standing?.site;

/** One line for each reason. */
const leftOutLines = (
  world: World,
  plan: Plan,
  key: Line['key'],
  placed: readonly string[],
): readonly Line[] =>
  [...Map.groupBy(leftOutOf(world, plan, placed), ({ reason }) => reason)].map(([reason, all]) =>
    line(key, 'Left out', `${all.map(({ cidr, name }) => `${cidr} on ${name}`).join(', ')} (${reason})`),
  );

/** Every network is shown, because the other sites will reach it. */
function siteLines(world: World, plan: Plan): readonly (Line | false)[] {
  const [{ site }, present] = [plan, presentSite(world, plan)];
  if (site === undefined)
    return present
      ? [
          line('sites', 'Site', `${present.name}, with ${briefly(spelledNetworks(present))}`),
          ...leftOutLines(world, plan, 'sites', spelledNetworks(present)),
        ]
      : [];
  const { kind, name, networks, branchesReach, sharedAddress } = site;
  if (kind === 'one-way') return [line('sites', 'One way', `to ${briefly(networks)} at ${name}`)];
  const local = present ? [] : localLansOf(world, plan);
  const key = present || kind === 'gateway' ? 'sites' : 'networks';
  const { hub = 'the head office', branches_reach } = termsOf(world, plan.joining).sites ?? {};
  return [
    kind === 'gateway'
      ? line('sites', 'Site', `${name}, with ${briefly(networks)}`)
      : line(key, 'Networks', networksText(networks) || 'none: this host only connects the branches'),
    local.length > 0 && line('sites', 'Local only', local.join(', ')),
    ...leftOutLines(world, plan, key, [...networks, ...local]),
    sharedAddress !== undefined && line('sharedAddress', 'Shared IP', sharedAddress),
    branchesReach !== undefined && line('branchesReach', 'Branches', BRANCH_REACH[branchesReach]),
    kind === 'branch' &&
      line(
        'sites',
        'Reaches',
        `${hub}${branches_reach === 'all' ? ' and all its branches' : ''}, in both directions`,
      ),
    line('sites', 'Outage', 'traffic between sites is rejected, never sent unencrypted'),
  ];
}

/** A gateway gets a further service only by flags. */
export function offersService(world: World, plan: Plan): boolean {
  const { joining, site } = plan;
  if (site !== undefined) return site.kind === 'one-way';
  if (presentSite(world, plan) && !world.input.list('dest-cidr')) return false;
  return (
    Boolean(joining ?? world.standing?.others) &&
    !joining?.welcome?.replaces &&
    world.input.toggle('service') !== false
  );
}

function roleLine(reach: Plan['reach']): string {
  if (!reach) return 'full: it may change everything';
  const more = reach.length - MOST_SHOWN;
  return `limited, ${reachText(reach.slice(0, MOST_SHOWN))}${more > 0 ? ` and ${more} more` : ''}`;
}

/** The invitation decides both, so these lines only inform. */
function termsLines({ secret, welcome }: Joining): readonly Line[] {
  const isUnstated = secret !== undefined && welcome?.reach === undefined;
  // The replacement of a gateway reaches what its site does.
  const role = welcome?.sites?.standby_hub
    ? 'standby hub: it may change everything'
    : welcome?.replaces && welcome.reach?.length === 0
      ? 'limited'
      : roleLine(welcome?.reach);
  return [
    line('role', 'Role', isUnstated ? 'as the invitation states' : role),
    ...(welcome?.replaces
      ? [line('role', 'Replaces', `${welcome.replaces}, with its traffic and its settings`)]
      : []),
  ];
}

/** The ports have a line if a router may change their numbers. */
function addressLines(world: World, plan: Plan, isFirst: boolean): readonly (Line | false)[] {
  const address = addressOf(world, plan);
  const { host } = splitAddress(address);
  const isPublicHub = plan.site?.kind === 'hub' && !isPrivateAddress(address);
  const advice = isPublicHub ? 'if it may change, give a DNS name' : 'behind NAT, give the public one';
  const { tproxy_port, tunnel_port } = portsOf(world, plan);
  const isForwarded = Boolean(world.asker && plan.address) && interfaceWith(world, host) === undefined;
  return [
    line('address', 'Address', isFirst && isIP(host) !== 0 ? `${address}  (${advice})` : address),
    (isForwarded || (plan.tproxyPort ?? plan.tunnelPort) !== undefined) &&
      line('ports', 'Ports', `public TCP and UDP ${tproxy_port}, and UDP ${tunnel_port}`),
  ];
}

/** A line for each answer that can still be changed. */
export function summaryOf(world: World, plan: Plan): readonly Line[] {
  const { standing } = world;
  const { joining, tls } = plan;
  const alone = !standing?.others;
  const member = joining?.welcome ? `${joining.welcome.name} at ${joining.address}` : joining?.address;
  const exitDown = plan.onFailure === 'direct' ? 'traffic is bypassed, NOT encrypted' : 'traffic is rejected';
  const isFirst = alone && joining === null;
  const hasService = offersService(world, plan);
  const invitesEntry = isFirst && world.asker && !plan.site && !standing?.site;
  const forService = (text: string): string => (alone ? text : `${text} (for a new service)`);
  return [
    (alone || joining) &&
      line(
        'join',
        'Cluster',
        joining
          ? `join ${member}`
          : `new, with this host ${plan.site || standing?.site ? 'at the head office' : 'as its first member'}`,
      ),
    ...(joining && alone && !(plan.site && joining.welcome?.reach) ? termsLines(joining) : []),
    standing === undefined && line('name', 'Name', plan.name),
    ...siteLines(world, plan),
    line('parent', 'Interface', plan.parent),
    ...addressLines(world, plan, isFirst),
    (world.asker ? world.lines.length > 1 : plan.uplinks) &&
      line('uplinks', 'Uplinks', plan.uplinks ? uplinksText(plan.uplinks) : 'unchanged'),
    mayChooseTls(world) && line('tls', 'API', `HTTPS, with ${tls?.cert ?? 'a self-signed certificate'}`),
    isFirst &&
      world.asker &&
      plan.site?.kind === 'hub' &&
      line('nextHost', 'Next host', NEXT_HOSTS[plan.nextHost ?? 'branch']),
    invitesEntry && line('reach', 'Next host', roleLine(plan.reach)),
    invitesEntry &&
      plan.reach &&
      line(
        'nextClients',
        'Its LANs',
        plan.nextClients?.join(', ') || "not granted: its clients get the exit's address",
      ),
    hasService && line('transport', 'Transport', forService(TRANSPORTS[plan.transport ?? 'tcp'])),
    hasService && line('onFailure', 'Exit down', forService(exitDown)),
    hasService &&
      mayKeepSource(termsOf(world, joining)) &&
      (world.asker || plan.keepSource) &&
      line('keepSource', 'Clients', forService(plan.keepSource ? SOURCES.kept : SOURCES.hidden)),
    ...licenseLines(world, plan),
  ].filter((one): one is Line => Boolean(one));
}

/** Few operators change these, so the summary shows them on request, or once they differ from the default. */
export function isRare({ key }: Line, { joining, tls, license, nextHost }: Plan): boolean {
  if (key === 'join') return joining === null;
  if (key === 'tls') return tls === null;
  if (key === 'license') return license?.kind !== 'file';
  if (key === 'nextHost') return (nextHost ?? 'branch') === 'branch';
  return ['parent', 'expires', 'root'].includes(key);
}

/** What the plan does that only flags and settings change. */
export function fixedFacts({ running, unit, settings, input }: World, isWhole: boolean): string | undefined {
  const withoutUnit = input.flag('foreground')
    ? 'The agent then runs in the foreground.'
    : 'The agent starts now, but will not start at boot.';
  const agent = running
    ? 'The agent is already running.'
    : unit
      ? 'The agent starts now and at every boot (arctic.service).'
      : withoutUnit;
  if (!isWhole) return running || unit ? undefined : agent;
  return `${agent} Its settings are in ${settings.configDir}, its event log in ${settings.dataDir}.`;
}
