/** The last lines of `arctic setup`. The causes are the findings of `arctic doctor`. Pure. */
import type { Finding } from '../../src/health/contract.ts';
import type { OnFailure } from './answers.ts';
import type { Proof } from './prove.ts';

export interface Outcome {
  /** This host. */
  readonly name: string;
  readonly peers: number;
  readonly service?:
    | {
        readonly name: string;
        readonly exit: string;
        readonly destination: string;
        readonly onFailure: OnFailure;
      }
    | undefined;
  /** Those that `concerning` keeps. */
  readonly findings: readonly Finding[];
  readonly proof?: Proof | undefined;
  /** Why the service was not applied. */
  readonly fault?: string | undefined;
}

export interface Verdict {
  readonly works: boolean;
  /** Begins with a word and a colon. */
  readonly headline: string;
  readonly details: readonly string[];
}

/** The findings that bear on the traffic of these peers and services, the worst first. */
export const concerning = (findings: readonly Finding[], subjects: readonly string[]): readonly Finding[] =>
  findings.filter(({ severity, area, subject }) => {
    if (severity === 'info') return false;
    if (area === 'peers' || area === 'services' || area === 'clock')
      return subject === undefined ? area !== 'clock' : subjects.includes(subject);
    return ['kernel', 'ports', 'license', 'reconcilers'].includes(area);
  });

export const causesIn = (findings: readonly Finding[]): readonly Finding[] =>
  findings.filter(({ severity }) => severity === 'critical');

/** More would push the headline off a screen of 24 rows. */
const MOST_CAUSES = 2;

const whileDown = (onFailure: OnFailure): string =>
  onFailure === 'reject' ? 'is refused' : 'goes directly, NOT encrypted';

export function verdictOf({ name, peers, service, findings, proof, fault }: Outcome): Verdict {
  const causes = causesIn(findings);
  const unexplained = fault ?? (proof?.proved === false ? proof.text : undefined);
  if (causes.length > 0 || unexplained !== undefined) {
    const headline = service
      ? `Failed: service ${service.name} does not carry ${service.destination} to ${service.exit}.`
      : `Failed: ${name} is a member of the cluster, but cannot carry traffic.`;
    if (causes.length === 0)
      return fault === undefined
        ? { works: false, headline: `Not proved: ${unexplained}`, details: [] }
        : { works: false, headline, details: [`Cause: ${fault}`] };
    // A bypassed service is a consequence of whatever else was found.
    const first = causes.filter(({ area }) => area !== 'services');
    return {
      works: false,
      headline,
      details: [
        ...(first.length > 0 ? first : causes)
          .slice(0, MOST_CAUSES)
          .flatMap(({ text, remedy }) => [`Cause: ${text}`, `Fix: ${remedy}`]),
        ...(service && causes.some(({ area }) => area === 'peers')
          ? [`Until then, this traffic ${whileDown(service.onFailure)}.`]
          : []),
        "Then run 'arctic setup' again; it keeps what it has made.",
      ],
    };
  }
  const count = findings.length;
  const warned =
    count === 0 ? [] : [`'arctic doctor' has ${count === 1 ? 'a warning' : `${count} warnings`} for it.`];
  if (service === undefined) {
    const place = peers === 1 ? 'the first host of its cluster' : `one of ${peers} hosts in the cluster`;
    return { works: true, headline: `Ready: ${name} is ${place}.`, details: warned };
  }
  return {
    works: true,
    headline: proof
      ? `Proved: ${proof.text}`
      : `Ready: service ${service.name} carries ${service.destination} to ${service.exit}, encrypted.`,
    details: [
      `While ${service.exit} is unreachable, this traffic ${whileDown(service.onFailure)}.`,
      ...warned,
    ],
  };
}
