/** The last lines of `arctic setup`. The causes are the findings of `arctic doctor`. Pure. */

import type { Finding } from '../../src/health/contract.ts';
import { asFullMember, asOperator, on, type Step } from '../../src/vocabulary/remedy.ts';
import { shellWord } from '../output/shell-word.ts';
import type { OnFailure } from './answers.ts';
import type { Proof } from './prove.ts';
import { briefly } from './summary.ts';

export interface Made {
  readonly id: string;
  readonly name: string;
  readonly exitId: string;
  readonly exit: string;
  readonly destinations: readonly string[];
  readonly onFailure: OnFailure;
  readonly keepsSource?: boolean;
  /** Networks of the same servers in the other address family, which no route takes. */
  readonly leftOut?: readonly string[];
  /** A service leads from the exit to this host. */
  readonly hasReverse?: boolean;
  /** The host has no site, so no service can lead back to it. */
  readonly isOneWay?: boolean;
  /** This host may not make the way back. */
  readonly isLimited?: boolean;
  /** This host may not add the routes for `leftOut`: the service is locked, or they are beyond its reach. */
  readonly mayNotRoute?: boolean;
}

/** The site whose gateway this host is. */
export interface OwnSite {
  readonly name: string;
  readonly networks: readonly string[];
  readonly hub: string;
  readonly reached: readonly {
    readonly name: string;
    readonly networks: readonly string[];
    readonly isUp: boolean;
  }[];
  /** The branches that have kept a subnet which this site has mapped. For the hub, a condition says so. */
  readonly sameSubnet?: readonly string[];
  /** LANs of this host that belong to no site. */
  readonly leftOut: readonly string[];
  /** Those that are left out on purpose. */
  readonly local?: readonly string[] | undefined;
  readonly sharedAddress: string | null;
  /** The lines that tell how to route the clients to this host. */
  readonly step: readonly string[];
}

/** A fault of the configuration that setup has found itself. */
export type Obstacle = Pick<Finding, 'text' | 'steps'>;

/** A text, or steps under a label. */
export type Paragraph = string | { readonly label: string; readonly steps: readonly Step[] };

export const fix = (steps: readonly Step[]): Paragraph => ({ label: 'Fix: ', steps });

/** `isBarred`: this host lacks the right. */
export const change = (isBarred: boolean | undefined, text: string, command: string): Step =>
  isBarred ? on('a full member', asFullMember(text, command)) : asOperator(text, command);

export interface Outcome {
  /** This host. */
  readonly name: string;
  readonly peers: number;
  readonly site?: OwnSite;
  readonly service?: Made | undefined;
  /** Those that `concerning` keeps. */
  readonly findings: readonly Finding[];
  readonly obstacle?: Obstacle | undefined;
  /** No client gets through this host's firewall, or with `blocksJoins` no branch. With `flag`, setup can open it. */
  readonly firewall?:
    | {
        readonly causes: readonly Obstacle[];
        readonly flag: string | undefined;
        readonly blocksJoins?: boolean;
      }
    | undefined;
  /** Other hosts are known to send their traffic through this one. */
  readonly hasClients?: boolean;
  /** The name of the reverse service that setup has made. */
  readonly reverse?: string | undefined;
  readonly proof?: Proof | undefined;
  /** The advice on the directory of the root key, if this setup has issued the license. */
  readonly keepSafe?: string | undefined;
  /** The sentence about the first backup. */
  readonly backup?: Paragraph | undefined;
  /** Why the service was not applied. */
  readonly fault?: string | undefined;
  /** `carried` is false if a transfer through Arctic failed, and undefined if the test did not run. */
  readonly line?: { readonly carried?: boolean; readonly text: string } | undefined;
}

export interface Verdict {
  readonly works: boolean;
  /** Begins with a word and a colon. */
  readonly headline: string;
  readonly details: readonly Paragraph[];
}

/** The findings that bear on the traffic of these peers and services, the worst first. */
export const concerning = (findings: readonly Finding[], subjects: readonly string[]): readonly Finding[] =>
  findings.filter(({ severity, area, subject }) => {
    if (severity === 'info') return false;
    if (area === 'peers' || area === 'services' || area === 'clock')
      return subject === undefined ? area !== 'clock' : subjects.includes(subject);
    return ['kernel', 'ports', 'license', 'reconcilers'].includes(area);
  });

/**
 * A peer's carrier port is closed, and the agent has yet to find out whether another way works. Links that the peer dials are such a way,
 * unless a connection `hasFailed` on them.
 */
export const isUndecided = (
  findings: readonly Finding[],
  subjects: readonly string[],
  hasFailed: boolean,
): boolean =>
  findings.some(
    ({ code, severity, subject = '' }) =>
      severity === 'info' &&
      subjects.includes(subject) &&
      (code === 'peer-carrier-closed' || (hasFailed && code === 'peer-calls-back')),
  );

export const causesIn = (findings: readonly Finding[]): readonly Finding[] =>
  findings.filter(({ severity }) => severity === 'critical');

/** More would push the headline off a screen of 24 rows. */
const MOST_CAUSES = 2;

const whileDown = (onFailure: OnFailure): string =>
  onFailure === 'reject' ? 'is rejected' : 'is bypassed, NOT encrypted';

/** At most three, so that a headline stays short. */
const networksOf = ({ destinations: all }: Made): string =>
  all.length > 3 ? `${all.length} networks` : all.join(', ');

function failureOf({
  name,
  peers,
  site,
  service,
  findings,
  obstacle,
  proof,
  fault,
  line,
}: Outcome): Verdict | undefined {
  const headline =
    peers === 1 && obstacle
      ? `Failed: ${name} is set up, but other hosts cannot find it.`
      : site && (service || site.name !== site.hub)
        ? `Failed: site ${site.name} is not connected to ${service?.exit ?? site.hub}.`
        : service
          ? `Failed: service ${service.name} does not carry ${networksOf(service)} to ${service.exit}.`
          : `Failed: ${name} is a member of the cluster, but cannot carry traffic.`;
  if (obstacle !== undefined)
    return { works: false, headline, details: [`Cause: ${obstacle.text}`, fix(obstacle.steps)] };
  const causes = causesIn(findings);
  if (causes.length === 0) {
    const cause = fault ?? (line?.carried === false ? line.text : undefined);
    if (cause !== undefined) return { works: false, headline, details: [`Cause: ${cause}`] };
    return proof?.proved === false
      ? { works: false, headline: `Not proved: ${proof.text}`, details: [] }
      : undefined;
  }
  // A bypassed service is a consequence of whatever else was found.
  const first = causes.filter(({ area }) => area !== 'services');
  const isCutOff = service !== undefined && causes.some(({ area }) => area === 'peers');
  return {
    works: false,
    headline,
    details: [
      ...(first.length > 0 ? first : causes)
        .slice(0, MOST_CAUSES)
        .flatMap(({ text, steps }) => [`Cause: ${text}`, fix(steps)]),
      ...(isCutOff ? [`Until you fix this, the service's traffic ${whileDown(service.onFailure)}.`] : []),
      "Then run 'arctic setup' again; it keeps the completed steps.",
    ],
  };
}

/** The host's own programs meet no forward rule, so a host without clients does not fail. */
function firewallFailure({ name, firewall, hasClients }: Outcome): Verdict | undefined {
  if (firewall === undefined || !(hasClients || firewall.blocksJoins)) return undefined;
  return {
    works: false,
    headline: `Failed: the firewall of ${name} lets no ${firewall.blocksJoins ? 'branch join' : 'client through'}.`,
    details: [
      ...firewall.causes.slice(0, MOST_CAUSES).flatMap(({ text, steps }) => [`Cause: ${text}`, fix(steps)]),
      firewall.flag
        ? `Then run 'arctic setup' again. With ${firewall.flag}, setup runs these commands for you.`
        : "Then run 'arctic setup' again; it keeps the completed steps.",
    ],
  };
}

/** The traffic between the two sites that the service does not take. */
function gapsOf({
  name,
  exit,
  onFailure,
  leftOut = [],
  hasReverse,
  keepsSource,
  isLimited,
  mayNotRoute,
  isOneWay,
}: Made): readonly Paragraph[] {
  if (isOneWay) return [`Servers see the address of ${exit}. Other sites cannot connect to this one.`];
  const service = shellWord(name);
  return [
    leftOut.length > 0 &&
      change(
        mayNotRoute,
        `Traffic to ${leftOut.join(', ')} behind ${exit} is bypassed, NOT encrypted. To carry it`,
        `arctic routes add --service ${service} --priority 100 --dest-cidr ${leftOut.join()}`,
      ),
    (onFailure === 'reject' || keepsSource === true) &&
      hasReverse === false &&
      change(
        isLimited,
        `Traffic that starts at ${exit}'s site is NOT encrypted. To carry it`,
        `arctic services reverse ${service}`,
      ),
  ].flatMap((one) => (one ? { label: '', steps: [one] } : []));
}

/** More would push the headline off a screen of 24 rows. */
const MAX_SITES_SHOWN = 6;

function siteVerdict(site: OwnSite, { service, proof, line }: Outcome, warned: readonly string[]): Verdict {
  const { name, networks, hub, reached, sameSubnet = [], leftOut, local, sharedAddress } = site;
  const more = reached.length - MAX_SITES_SHOWN;
  const ready =
    name === hub
      ? `${name} is the head office, with ${briefly(networks)}.`
      : `site ${name} is connected to ${hub} in both directions, encrypted.`;
  const addition = asFullMember(
    `Traffic to ${leftOut.join(', ')} is NOT encrypted. To make it a part of this site`,
    `arctic sites update ${shellWord(name)} --networks ${[...networks, ...leftOut].join()}`,
  );
  const details = [
    ...reached
      .slice(0, MAX_SITES_SHOWN)
      .map((one) => `- ${one.name}: ${briefly(one.networks)}${one.isUp ? '' : ' (not reachable now)'}`),
    more > 0 && `- and ${more} more: 'arctic sites list' shows them`,
    sameSubnet.length > 0 &&
      `It cannot reach the same subnet at ${briefly(sameSubnet)}. For that, see "second prefix" in sites.md of the manual.`,
    line?.text,
    service && `While a site is unreachable, traffic to it ${whileDown(service.onFailure)}.`,
    sharedAddress &&
      `Traffic follows the gateway that holds ${sharedAddress}. 'arctic sites keepalived ${shellWord(name)}' prints keepalived.conf.`,
    local && `Local only, and not connected to other sites: ${briefly(local)}.`,
    leftOut.length > 0 && {
      label: '',
      steps: [name === hub ? addition : on("the head office's gateway", addition)],
    },
    ...warned,
  ];
  const headline = `${proof ? `Proved: ${proof.text}` : `Ready: ${ready}`}${reached.length > 0 ? ' It reaches:' : ''}`;
  return { works: true, headline, details: details.flatMap((one) => one || []) };
}

export function verdictOf(outcome: Outcome): Verdict {
  // Only the firewall's own verdict names the flag that opens it.
  const hasOtherCause =
    outcome.obstacle || causesIn(outcome.findings).some(({ code }) => !code.startsWith('host-firewall-'));
  const failure = hasOtherCause ? failureOf(outcome) : (firewallFailure(outcome) ?? failureOf(outcome));
  if (failure !== undefined) return failure;
  const { name, peers, service, findings, proof, line } = outcome;
  const count = findings.length;
  const warned =
    count === 0
      ? []
      : [`Review the ${count === 1 ? 'warning' : `${count} warnings`} above, or run 'arctic doctor'.`];
  if (outcome.site) return siteVerdict(outcome.site, outcome, warned);
  if (service === undefined) {
    const place = peers === 1 ? 'the first host of its cluster' : `one of ${peers} hosts in the cluster`;
    return { works: true, headline: `Ready: ${name} is ${place}.`, details: warned };
  }
  return {
    works: true,
    headline: proof
      ? `Proved: ${proof.text}`
      : `Ready: service ${service.name} carries ${networksOf(service)} to ${service.exit}, encrypted.`,
    details: [
      ...(line ? [line.text] : []),
      ...(outcome.reverse
        ? [`Service ${outcome.reverse} carries the connections that start at ${service.exit}'s site.`]
        : []),
      ...(service.keepsSource ? ["Servers see each client's own address."] : []),
      `While ${service.exit} is unreachable, this traffic ${whileDown(service.onFailure)}.`,
      ...gapsOf(service),
      ...warned,
    ],
  };
}
