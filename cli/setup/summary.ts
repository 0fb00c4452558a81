/** The defaults of `arctic setup`, and the summary that shows them. Pure. */

import { join } from 'node:path';
import ipaddr from 'ipaddr.js';
import { MOST_IN_REACH } from '../../events/catalogue/role.ts';
import { formatAddress, splitAddress } from '../../events/net/address.ts';
import { prefixLength } from '../../events/net/cidr.ts';
import { reachText } from '../../events/text/role-text.ts';
import { uplinksText } from '../../events/text/uplink-text.ts';
import { isInternalInterface, isPrivate, siteSegments } from '../../projections/desired/site-networks.ts';
import { type Answers, expiryDate, type Joining, type Plan, type Transport } from './answers.ts';
import type { World } from './world.ts';

const hostOf = (cidr: string): string => cidr.replace(/\/\d+$/, '');

const interfaceWith = ({ interfaces }: World, host: string | undefined) =>
  interfaces.find(({ addresses }) => addresses.some((cidr) => hostOf(cidr) === host));

/** A new certificate takes effect only in an agent that starts with it. */
const mayChooseTls = ({ running, settings }: World): boolean => !running && settings.tls === undefined;

/** The networks that the next host's setup offers for a service: the private ones, and the site's own public ones. */
export function ownNetworks({ interfaces }: World, uplink: string): readonly string[] {
  const segments = interfaces
    .filter(({ name }) => !isInternalInterface(name))
    .map(({ name, addresses }) => ({
      interface: name,
      cidrs: addresses
        .filter((cidr) => !/^(169\.254\.|fe[89ab])|^[\d.]+\/32$|\/128$/i.test(cidr))
        .map(networkOf),
      isUplink: name === uplink,
    }));
  const site = siteSegments(segments).flatMap(({ cidrs }) => cidrs);
  return [...new Set([...site, ...segments.flatMap(({ cidrs }) => cidrs.filter(isPrivate))])].slice(
    0,
    MOST_IN_REACH,
  );
}

function networkOf(address: string): string {
  const kind = address.includes(':') ? ipaddr.IPv6 : ipaddr.IPv4;
  return `${kind.networkAddressFromCIDR(address).toString()}/${prefixLength(address)}`;
}

/** `--yes` keeps the defaults that it always had. All other runs get TLS, invitations, `auto`, and the interface that leads to the member. */
export function planOf(world: World, answers: Answers, joining: Joining | null): Plan {
  const { standing, interfaces, hostName } = world;
  const isWizard = world.chooser !== undefined;
  const advertised = splitAddress(world.settings.advertiseAddress ?? ':').host;
  const seenOn = isWizard ? interfaceWith(world, joining?.welcome?.seen ?? advertised) : undefined;
  const selfSigned = isWizard && standing === undefined && mayChooseTls(world) && world.canSelfSign;
  const closed =
    joining === null && (answers.closed ?? (isWizard && (standing === undefined || standing.others === 0)));
  const parent = answers.parent ?? (seenOn ?? interfaces[0])?.name ?? '';
  const reach = answers.reach === undefined ? ownNetworks(world, parent) : answers.reach;
  return {
    joining,
    license: answers.license,
    name: standing?.name ?? answers.name ?? joining?.welcome?.replaces ?? hostName,
    parent,
    address: answers.address,
    uplinks: answers.uplinks,
    tls: answers.tls !== undefined ? answers.tls : selfSigned ? 'self-signed' : null,
    closed,
    reach: (isWizard || answers.reach) && closed ? reach : null,
    ...(answers.nextClients && { nextClients: answers.nextClients }),
    onFailure: answers.onFailure,
    ...(answers.keepSource && { keepSource: true }),
    transport: answers.transport ?? (isWizard ? 'auto' : undefined),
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
    | 'name'
    | 'parent'
    | 'address'
    | 'uplinks'
    | 'tls'
    | 'closed'
    | 'reach'
    | 'nextClients'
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
  text: `${title.padEnd(11)}${value}`,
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
  auto: 'auto: UDP on long or slow links, else TCP',
  tcp: 'tcp: always TCP, with the least CPU time',
  kcp: 'kcp: UDP unless it is blocked',
};

export const SOURCES = {
  hidden: "servers see the exit's address",
  kept: "servers see each client's address",
} as const;

/** More networks would not fit the line. */
const MOST_SHOWN = 2;

function roleLine(reach: Plan['reach']): string {
  if (!reach) return 'full: it may change everything';
  const more = reach.length - MOST_SHOWN;
  return `limited, ${reachText(reach.slice(0, MOST_SHOWN))}${more > 0 ? ` and ${more} more` : ''}`;
}

/** The invitation decides both, so these lines only inform. */
function termsLines({ secret, welcome }: Joining): readonly Line[] {
  const isUnstated = secret !== undefined && welcome?.reach === undefined;
  return [
    line('role', 'Role', isUnstated ? 'as the invitation states' : roleLine(welcome?.reach)),
    ...(welcome?.replaces
      ? [line('role', 'Replaces', `${welcome.replaces}, with its services and uplinks`)]
      : []),
  ];
}

/** A line for each answer that can still be changed. */
export function summaryOf(world: World, plan: Plan): readonly Line[] {
  const { standing, input } = world;
  const { joining, tls } = plan;
  const alone = !standing?.others;
  const member = joining?.welcome ? `${joining.welcome.name} at ${joining.address}` : joining?.address;
  const api =
    tls === 'self-signed' ? 'HTTPS, with a self-signed certificate' : tls && `HTTPS, with ${tls.cert}`;
  const address = addressOf(world, plan);
  const exitDown = plan.onFailure === 'reject' ? 'traffic is rejected' : 'traffic is bypassed, NOT encrypted';
  const isFirst = alone && joining === null;
  const offersService = !isFirst && !joining?.welcome?.replaces && input.toggle('service') !== false;
  const forService = (text: string): string => (alone ? text : `${text} (for a new service)`);
  return [
    (alone || joining) &&
      line('join', 'Cluster', joining ? `join ${member}` : 'new, with this host as its first member'),
    ...(joining && alone ? termsLines(joining) : []),
    standing === undefined && line('name', 'Name', plan.name),
    line('parent', 'Interface', plan.parent),
    line('address', 'Address', isFirst ? `${address}  (behind NAT, give the public one)` : address),
    (world.asker ? world.lines.length > 1 : plan.uplinks) &&
      line('uplinks', 'Uplinks', plan.uplinks ? uplinksText(plan.uplinks) : 'unchanged'),
    mayChooseTls(world) && line('tls', 'API', api ?? 'plain HTTP'),
    isFirst && line('closed', 'New hosts', plan.closed ? 'need an invitation' : 'need only the license'),
    isFirst && plan.closed && world.asker && line('reach', 'Next host', roleLine(plan.reach)),
    isFirst &&
      plan.closed &&
      plan.reach &&
      world.asker &&
      line(
        'nextClients',
        'Its LANs',
        plan.nextClients?.join(', ') || "not granted: its clients get the exit's address",
      ),
    offersService && line('transport', 'Transport', forService(TRANSPORTS[plan.transport ?? 'tcp'])),
    offersService && line('onFailure', 'Exit down', forService(exitDown)),
    offersService &&
      (world.asker || plan.keepSource) &&
      line('keepSource', 'Clients', forService(plan.keepSource ? SOURCES.kept : SOURCES.hidden)),
    ...licenseLines(world, plan),
  ].filter((one): one is Line => Boolean(one));
}

/** What the plan does that only flags and settings change. */
export function fixedFacts({ running, unit, settings, input }: World): string {
  const withoutUnit = input.flag('foreground')
    ? 'The agent then runs in the foreground.'
    : 'The agent starts now, but will not start at boot.';
  const agent = running
    ? 'The agent is already running.'
    : unit
      ? 'The agent starts now and at every boot (arctic.service).'
      : withoutUnit;
  return `${agent} Its settings are in ${settings.configDir}, its event log in ${settings.dataDir}.`;
}
