/** The questions about the site of this host. All of them come before the join, so a refusal leaves the invitation unused. */

import { networksOn } from '../../projections/desired/interface-roles.ts';
import { isPrivate } from '../../projections/desired/site-networks.ts';
import type { SiteOffer } from '../../src/identity/welcome.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isMappingText, realPart, seenPart } from '../../src/vocabulary/net/mapping.ts';
import { isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { canonicalIp } from '../../src/vocabulary/net/uplinks.ts';
import type { BranchReach } from '../../src/vocabulary/sites.ts';
import { Failure, usageFailure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import type { Answers, Plan, SitePlan, Terms } from './answers.ts';
import type { Asker } from './ask.ts';
import { cidrFault, type Fault, networksIn } from './checks.ts';
import { doubtOf, lanInterfacesOf, lansOf, likelyOffice, outsideLans } from './lans.ts';
import {
  canonical,
  grantCommand,
  HUB_TERMS,
  networkFault,
  networksFault,
  reachedOneWay,
  rivalOf,
  sizeFault,
  termsOf,
  withFreePrefixes,
} from './site-rules.ts';
import { BRANCH_REACH, briefly, networksText } from './summary.ts';
import { checkedFlag, missing, refuseFlag, type World } from './world.ts';

/** The first of the given flags that ask for a site. */
export const siteFlag = ({ input }: World): string | undefined =>
  ['connect-sites', 'networks', 'branches-reach', 'shared-address'].find(
    (flag) => input.flag(flag) || (input.list(flag) ?? input.text(flag)) !== undefined,
  );

/** The first of the given flags that the services between sites cannot follow. */
export const serviceFlag = ({ input }: World): string | undefined =>
  Object.entries({
    'dest-cidr': input.list('dest-cidr'),
    'target-peer': input.text('target-peer'),
    'service-name': input.text('service-name'),
    'next-reach': input.list('next-reach'),
    transport: (input.text('transport') ?? 'auto') !== 'auto',
    'on-failure': input.text('on-failure') === 'direct',
    'no-keep-source': input.toggle('keep-source') === false,
    'no-reverse': input.toggle('reverse') === false,
  }).find(([, isGiven]) => isGiven)?.[0];

function sharedAddressFault(world: World, text: string): Fault {
  const address = canonicalIp(text);
  if (address === undefined) return 'Enter an IP address without a prefix length, such as 10.1.0.1.';
  const outside = outsideLans(world, address);
  return outside && `${outside} Enter the address that the site's hosts use as their router.`;
}

const unchangedText = ({ standing }: World): string =>
  standing?.others
    ? 'The site was not created.'
    : 'This host has not joined, and the invitation is still valid.';

/** Undefined if no full member can allow the networks. */
function grantText({ standing }: World, terms: Terms, networks: readonly string[]): string | undefined {
  const command = grantCommand(terms, networks, standing?.others ? standing.name : undefined);
  const next = standing?.others ? 'run setup again' : 'join with the new invitation';
  return command && `If the networks are right, run '${command}' at the head office, and ${next}.`;
}

const sentences = (...all: readonly (string | false | undefined)[]): string =>
  printable(all.filter(Boolean).join(' '));

const NONE = 'none';

export async function askSiteNetworks(
  world: World,
  asker: Asker,
  terms: Terms,
  proposed: readonly string[],
  reason?: string,
): Promise<readonly string[]> {
  const answer = await asker.text({
    flag: 'networks',
    message: 'Networks of this site',
    help: sentences(
      reason ?? (proposed.length === 0 && 'Setup has no LAN to propose.'),
      'List the networks that the other sites may reach, with commas between them. Include those behind other routers. A LAN that you leave out, such as a guest network, stays local.',
      terms.isHub && `If this host only connects the branches, enter '${NONE}'.`,
    ),
    fallback: proposed.join(',') || undefined,
    check: (text) => {
      if (terms.isHub && text === NONE) return undefined;
      const fault = networksFault({ ...terms, isHub: undefined }, networksIn(text));
      return fault && sentences(fault, grantText(world, terms, networksIn(text)));
    },
  });
  return answer === NONE ? [] : canonical(networksIn(answer));
}

/** The LANs without those for guests. The firewall shows which ones may have guests, unless it keeps all of them apart. */
async function withoutGuests(world: World, plan: Plan, terms: Terms): Promise<readonly string[]> {
  const [lans, interfaces] = [lansOf(world, plan), lanInterfacesOf(world, plan)];
  const isolated = interfaces.length > 1 ? await world.isolatedLans(lans, plan.parent) : [];
  if (isolated.length === 0) return lans;
  const trusted = interfaces.filter(({ name }) => !isolated.includes(name));
  const usable = interfaces.filter(({ networks }) => !networks.every((cidr) => networkFault(terms, cidr)));
  const office = likelyOffice(usable.map(({ name }) => name));
  const proposed = (trusted.length > 0 ? trusted : usable.filter(({ name }) => name === office)).flatMap(
    ({ networks }) => networks,
  );
  const all = interfaces.map(({ name, networks }) => `${networks.join(', ')} on ${name}`).join('; ');
  const text = `The firewall keeps this host's LANs apart, so some may be for guests: ${all}.`;
  const allowed = proposed.filter((cidr) => !networkFault(terms, cidr));
  // The caller resolves a conflict with another site.
  if (allowed.length === 0) return trusted.length > 0 ? proposed : lans;
  if (world.asker) return askSiteNetworks(world, world.asker, terms, allowed, text);
  if (trusted.length > 0) return proposed;
  throw usageFailure(
    sentences(
      'cannot tell which networks belong to this site.',
      text,
      terms.sites && unchangedText(world),
      "Name the site's networks with --networks, or its interfaces with --open-firewall-for.",
    ),
  );
}

/** The LANs of this host. If an interface may be a LAN or an uplink, the operator decides. */
async function findLans(world: World, plan: Plan, terms: Terms): Promise<readonly string[]> {
  const opened = world.input.list('open-firewall-for');
  const named = lanInterfacesOf(world, plan).filter(({ name }) => opened?.includes(name));
  if (named.length > 0 && named.length === opened?.length) return named.flatMap(({ networks }) => networks);
  const doubt = doubtOf(world, plan);
  if (doubt === undefined) return withoutGuests(world, plan, terms);
  if (world.asker) return askSiteNetworks(world, world.asker, terms, [], doubt.text);
  const allowed = doubt.networks.filter((cidr) => !networkFault(terms, cidr));
  throw usageFailure(
    sentences(
      'cannot tell which networks belong to this site.',
      doubt.text,
      terms.sites && unchangedText(world),
      "Name the site's networks with --networks.",
      allowed.length > 1 && `To connect them all, add --networks ${allowed.join()}.`,
    ),
  );
}

export const askBranchReach = (asker: Asker, fallback: BranchReach | undefined) =>
  asker.choose({
    flag: 'branches-reach',
    message: 'Branches',
    help: 'The head office always reaches every branch.',
    choices: Object.entries(BRANCH_REACH).map(([value, name]) => ({ name, value })),
    fallback,
  }) as Promise<BranchReach>;

export const askSharedAddress = (world: World, asker: Asker, fallback?: string): Promise<string> =>
  asker.text({
    flag: 'shared-address',
    message: 'Shared address of the two gateways',
    help: 'Give the virtual address of keepalived. Traffic follows the gateway that holds it.',
    fallback,
    check: (text) => sharedAddressFault(world, text),
  });

function flaggedNetworks(world: World, terms: Terms): readonly string[] | undefined {
  const given = world.input.list('networks');
  const fault = given && networksFault(terms, given);
  if (given === undefined || fault === undefined) return given && canonical(given);
  return refuseFlag(
    'networks',
    sentences(fault, terms.sites && unchangedText(world), grantText(world, terms, given)),
  );
}

/** A command that names the present networks can be repeated. */
function refuseOtherNetworks(
  world: World,
  { name, networks }: Pick<NonNullable<SiteOffer['site']>, 'name' | 'networks'>,
): void {
  const given = flaggedNetworks(world, HUB_TERMS);
  if (given !== undefined && given.map(seenPart).sort().join() !== networks.map(seenPart).sort().join())
    refuseFlag(
      'networks',
      `site ${name} already exists, with ${briefly(networks, networks.length)}. To change it, run at the head office: arctic sites update ${shellWord(name)} --networks ${given.join() || "''"}`,
    );
}

async function planHub(world: World, plan: Plan, saved: SitePlan | undefined): Promise<SitePlan> {
  const { asker, input, standing } = world;
  const found =
    standing?.site?.networks ??
    flaggedNetworks(world, HUB_TERMS) ??
    saved?.networks ??
    (await findLans(world, plan, HUB_TERMS));
  const networks = networksFault(HUB_TERMS, found)
    ? await (asker && askSiteNetworks(world, asker, HUB_TERMS, found))
    : found;
  return {
    kind: 'hub',
    networks: networks ?? missing('the networks of this site', '--networks CIDR,...'),
    branchesReach:
      (input.text('branches-reach') as BranchReach | undefined) ??
      saved?.branchesReach ??
      standing?.terms?.sites?.branches_reach ??
      'all',
  };
}

async function planGateway(
  world: World,
  site: NonNullable<SiteOffer['site']>,
  given: string | undefined,
): Promise<SitePlan> {
  const { name, networks, shared_address, gateways } = site;
  refuseOtherNetworks(world, site);
  const plan = { kind: 'gateway', name, networks } as const;
  const flagged = world.input.text('shared-address');
  if (shared_address !== null && flagged !== undefined && canonicalIp(flagged) !== shared_address)
    refuseFlag(
      'shared-address',
      `site ${name} already has the shared address ${shared_address}. Omit this flag.`,
    );
  const outside = shared_address !== null && gateways > 0 && outsideLans(world, shared_address);
  if (outside)
    throw usageFailure(
      `${outside} ${unchangedText(world)} Give this host an address in that LAN, or run at the head office: arctic sites update ${shellWord(name)} --shared-address ADDRESS`,
    );
  if (shared_address !== null || gateways === 0) return plan;
  const sharedAddress = given ?? (await (world.asker && askSharedAddress(world, world.asker)));
  return {
    ...plan,
    sharedAddress:
      sharedAddress ?? missing(`the address that the two gateways of ${name} share`, '--shared-address IP'),
  };
}

function planOneWay(world: World, plan: Plan, { sites }: Terms): SitePlan | undefined {
  const networks = sites
    ? reachedOneWay(sites, world.interfaces.flatMap(networksOn), lansOf(world, plan))
    : [];
  return networks.length === 0 ? undefined : { kind: 'one-way', name: sites?.hub, networks };
}

/** The clients would reach the other sites from this prefix over the internet, unencrypted. Only the head office can confirm it. */
const isLeftOutside = (terms: Terms, cidr: string): boolean =>
  cidr.includes(':') && !isPrivate(seenPart(cidr)) && networkFault(terms, cidr) !== undefined;

/** For a host with a LAN that is taken or public, or with none that it may name. A script must choose with a flag. */
async function resolveConflict(
  world: World,
  plan: Plan,
  terms: Terms,
  lans: readonly string[],
): Promise<SitePlan> {
  const { asker } = world;
  const allowed = lans.filter((cidr) => !networkFault(terms, cidr));
  const fitting = allowed.filter((cidr) => !sizeFault(terms, [cidr]));
  const free = sizeFault(terms, fitting) ? [] : fitting;
  const oneWay = planOneWay(world, plan, terms);
  const faults = [...lans.map((cidr) => networkFault(terms, cidr)), sizeFault(terms, allowed)];
  const isExposed = lans.some((cidr) => isLeftOutside(terms, cidr));
  const cause =
    sentences(...faults, isExposed && 'Without it, IPv6 traffic to the other sites is NOT encrypted.') ||
    'Setup found no LAN on this host.';
  const grant = grantText(world, terms, lans);
  const own = world.interfaces.flatMap((one) => [...networksOn(one), ...(one.routed ?? [])]);
  // A network that the head office can grant is more likely this site's own, as in a summary.
  const mapped = grant ? undefined : withFreePrefixes(terms, lans, own);
  const remedy =
    grant ??
    (lans.some((cidr) => rivalOf(terms, cidr)) &&
      "If this host belongs to an existing site, invite it with 'arctic peers invite --replace PEER' or '--site SITE'.");
  const unchanged = unchangedText(world);
  if (asker === undefined)
    throw usageFailure(
      sentences(
        `cannot connect this site: ${cause}`,
        unchanged,
        remedy,
        mapped && `To show this site to the others under a free prefix, add --networks ${mapped.join()}.`,
        free.length > 0
          ? `To connect only the other networks, add --networks ${free.join()}.`
          : 'To name other networks, add --networks.',
        oneWay && `For a one-way service to ${briefly(oneWay.networks)}, add --no-connect-sites.`,
      ),
    );
  const choices = [
    ...(mapped
      ? [{ name: `connect ${networksText(mapped.filter(isMappingText))}`, value: 'mapped', networks: mapped }]
      : []),
    ...(free.length > 0 ? [{ name: `connect only ${briefly(free)}`, value: 'free', networks: free }] : []),
    ...(oneWay
      ? [
          {
            name: printable(`one way: this site reaches ${briefly(oneWay.networks)} at ${oneWay.name}`),
            value: 'one-way',
            networks: oneWay.networks,
          },
        ]
      : []),
  ];
  const choice = await asker.choose({
    flag: 'networks',
    message: 'How do you want to connect this site?',
    help: sentences(cause, remedy),
    choices: [
      ...choices,
      { name: 'name other networks', value: 'other' },
      { name: 'stop, and change nothing', value: 'stop' },
    ],
    // Few offices can work with IPv6 alone, so Enter never chooses that.
    fallback:
      (isExposed ? [] : choices).find(({ networks }) => networks.some((cidr) => !cidr.includes(':')))
        ?.value ?? 'stop',
  });
  if (choice === 'stop') throw new Failure(EXIT.general, sentences('setup stopped.', unchanged, grant));
  if (choice === 'one-way' && oneWay) return oneWay;
  if (choice === 'mapped' && mapped) return { kind: 'branch', networks: mapped };
  return {
    kind: 'branch',
    networks: choice === 'free' ? free : await askSiteNetworks(world, asker, terms, free),
  };
}

async function planBranch(
  world: World,
  plan: Plan,
  terms: Terms,
  saved: SitePlan | undefined,
): Promise<SitePlan> {
  const granted = terms.client_networks?.length ? terms.client_networks : undefined;
  const lans =
    flaggedNetworks(world, terms) ?? granted ?? saved?.networks ?? (await findLans(world, plan, terms));
  const networks = lans.filter((cidr) => !networkFault(terms, cidr));
  const isSettled =
    !networksFault(terms, networks) &&
    !lans.some((cidr) => rivalOf(terms, cidr) || isLeftOutside(terms, cidr));
  return isSettled ? { kind: 'branch', networks } : resolveConflict(world, plan, terms, lans);
}

/** The invitation of a gateway has no reach, so the route would be refused after the join. */
function refuseUnreached({ input }: World, { reach }: Terms): void {
  const far = input
    .list('dest-cidr')
    ?.find((cidr) => !cidrFault(cidr) && reach?.every((one) => !isWithin(cidr, one)));
  if (far !== undefined)
    refuseFlag(
      'dest-cidr',
      `this invitation connects a whole site, and allows no route to ${far}. Omit this flag, or join with an invitation from 'arctic peers invite --role limited --reach ${input.list('dest-cidr')?.join()}'.`,
    );
}

async function planJoining(
  world: World,
  plan: Plan,
  saved: SitePlan | undefined,
): Promise<SitePlan | undefined> {
  const { input, standing } = world;
  const [terms, flag, welcome] = [termsOf(world, plan.joining), siteFlag(world), plan.joining?.welcome];
  // A replacement takes over the site of the old peer.
  if (welcome?.replaces ?? input.text('replace'))
    return flag && flag !== 'connect-sites'
      ? refuseFlag(flag, 'a replacement keeps the site of the old peer. Omit this flag.')
      : undefined;
  const isDeclined = input.toggle('connect-sites') === false;
  const isOffered = welcome ? welcome.sites : (saved ?? ((flag || isDeclined) && terms.sites));
  if (!isOffered)
    return flag === undefined
      ? undefined
      : refuseFlag(
          flag,
          standing?.others
            ? "this host knows of no connected sites. Make sure that its agent is running, and run 'arctic sites connect' at the head office."
            : "this host needs an invitation for a site. At the head office, run 'arctic sites connect', and then 'arctic peers invite' without --reach.",
        );
  if (input.text('branches-reach'))
    refuseFlag('branches-reach', "the head office chooses this, with 'arctic sites connect'.");
  if (flag === undefined && (input.list('dest-cidr') || input.toggle('service') === false)) {
    refuseUnreached(world, terms);
    return undefined;
  }
  if (isDeclined)
    return (
      planOneWay(world, plan, terms) ??
      refuseFlag(
        'no-connect-sites',
        "a one-way service would carry nothing, because this host's networks overlap those of the head office. Renumber this site, or join with --no-service.",
      )
    );
  if (terms.sites?.site)
    return planGateway(world, terms.sites.site, input.text('shared-address') ?? saved?.sharedAddress);
  // Before the join, the invitation may be another one than last time.
  if (!welcome && (saved?.kind === 'gateway' || (saved?.kind === 'one-way' && !flag))) return saved;
  return planBranch(world, plan, terms, saved?.kind === 'branch' ? saved : undefined);
}

/** A LAN that is left out of --open-firewall-for must not become a network of the site. */
function refuseClosedLan(world: World, plan: Plan, site: SitePlan): void {
  const opened = world.input.list('open-firewall-for');
  const closed = lanInterfacesOf(world, plan).find(
    ({ name, networks }) =>
      opened?.includes(name) === false &&
      networks.some((cidr) => site.networks.some((one) => overlaps(realPart(one), cidr))),
  );
  if (closed !== undefined)
    refuseFlag(
      'open-firewall-for',
      `the site's networks include ${closed.networks.join(', ')} on ${closed.name}. Add that interface, or leave its networks out of the site.`,
    );
}

/** By the flags, else by an interrupted setup, else by the host's LANs. Undefined: this run connects no site. */
export async function findSite(
  world: World,
  plan: Plan,
  { site: saved, isHub }: Answers,
): Promise<SitePlan | undefined> {
  const { input, standing } = world;
  const flag = siteFlag(world);
  const isDeclined = input.toggle('connect-sites') === false;
  if (flag && isDeclined)
    throw usageFailure(`--no-connect-sites and --${flag} contradict each other; give one of them.`);
  const sharedAddress = checkedFlag(world, 'shared-address', (text) => sharedAddressFault(world, text));
  const own = plan.joining?.welcome ? undefined : standing?.site;
  if (own) refuseOtherNetworks(world, own);

  let site: SitePlan | undefined;
  if (plan.joining === null && !standing?.others) {
    if (flag || (isHub && !isDeclined))
      site = await planHub(world, plan, saved?.kind === 'hub' ? saved : undefined);
  } else if (own === undefined) {
    site = await planJoining(world, plan, saved?.kind === 'hub' ? undefined : saved);
  } else {
    const [given, present] = [input.text('branches-reach'), standing?.terms?.sites?.branches_reach];
    if (given && present && given !== present)
      refuseFlag(
        'branches-reach',
        `the sites are already connected. To change this, run at the head office: arctic sites connect --branches-reach ${given}`,
      );
  }
  if (site === undefined || site.kind === 'one-way') return site;
  if (own === undefined) refuseClosedLan(world, plan, site);
  const misfit = serviceFlag(world);
  if (misfit !== undefined)
    refuseFlag(
      misfit,
      'this flag is for a one-way service, but setup connects whole sites here. Omit it, or add --no-connect-sites.',
    );
  return sharedAddress === undefined ? site : { ...site, sharedAddress };
}

/** Facts that the operator should know before a branch joins. */
export function siteNotes(world: World, plan: Plan): readonly string[] {
  if (plan.site?.kind !== 'branch') return [];
  const [terms, lans] = [termsOf(world, plan.joining), lansOf(world, plan)];
  const leftOut = lans.filter(
    (cidr) => !rivalOf(terms, cidr) && !plan.site?.networks.some((one) => isWithin(cidr, realPart(one))),
  );
  return [
    ...leftOut
      .flatMap((cidr) => networkFault(terms, cidr) ?? [])
      .map(
        (fault) =>
          `Note: ${fault} Until then, traffic to it is NOT encrypted. Setup prints the command at the end.`,
      ),
    ...world.interfaces.flatMap((one) =>
      networksOn(one)
        .filter(
          (cidr) => !lans.includes(cidr) && terms.sites?.hub_networks.some((far) => overlaps(far, cidr)),
        )
        .map(
          (cidr) =>
            `Note: ${cidr} on ${one.name} overlaps a network of ${terms.sites?.hub}. This site can reach only one of the two, so renumber ${one.name}.`,
        ),
    ),
  ];
}
