/** The last lines of `arctic setup`. The causes are the findings of `arctic doctor`. Pure. */
import { asFullMember, asOperator, on, type Step } from '../../events/remedy.ts';
import type { Finding } from '../../src/health/contract.ts';
import { shellWord } from '../output/shell-word.ts';
import type { OnFailure } from './answers.ts';
import type { Proof } from './prove.ts';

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
  /** This host may not make the way back. */
  readonly isLimited?: boolean;
  /** This host may not add the routes for `leftOut`: the service is locked, or they are beyond its reach. */
  readonly mayNotRoute?: boolean;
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
  readonly service?: Made | undefined;
  /** Those that `concerning` keeps. */
  readonly findings: readonly Finding[];
  readonly obstacle?: Obstacle | undefined;
  readonly proof?: Proof | undefined;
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

function failureOf({ name, service, findings, obstacle, proof, fault, line }: Outcome): Verdict | undefined {
  const headline = service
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
}: Made): readonly Paragraph[] {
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

export function verdictOf(outcome: Outcome): Verdict {
  const failure = failureOf(outcome);
  if (failure !== undefined) return failure;
  const { name, peers, service, findings, proof, line } = outcome;
  const count = findings.length;
  const warned =
    count === 0
      ? []
      : [`Review the ${count === 1 ? 'warning' : `${count} warnings`} above, or run 'arctic doctor'.`];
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
      ...(service.keepsSource ? ["Servers see each client's own address."] : []),
      `While ${service.exit} is unreachable, this traffic ${whileDown(service.onFailure)}.`,
      ...gapsOf(service),
      ...warned,
    ],
  };
}
