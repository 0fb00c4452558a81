import type { About } from '../vocabulary/about.ts';
import type { Step } from '../vocabulary/remedy.ts';
import type { DeviationFacts, Facts } from './facts.ts';

/** `critical`: something does not work. `warning`: it will not, or not safely. `info`: worth knowing when looking for a cause. */
export type Severity = 'critical' | 'warning' | 'info';

/** Heading under which doctor and readyz show a condition. */
export type Area =
  | 'host'
  | 'kernel'
  | 'settings'
  | 'installation'
  | 'ports'
  | 'agent'
  | 'projections'
  | 'bootstrap'
  | 'license'
  | 'trust roots'
  | 'database'
  | 'API'
  | 'clock'
  | 'peers'
  | 'reconcilers'
  | 'services'
  | 'drift';

/** A step as a condition states it, before it is fitted to the host. */
export interface Advice extends Step {
  /** Replaces a command for systemd where the agent runs in a container. */
  readonly inContainer?: string;
  /** Left out on a host that lacks the right: the hosts that have it report the same condition. */
  readonly isLastResort?: true;
  /** A limited member has the right only while it reaches a full member, which makes the change. */
  readonly isForwarded?: true;
}

/** One occurrence: of a peer, a service, a port, or of the host itself. */
export interface Instance {
  /** What it is about when there can be several; a name an operator knows. */
  readonly subject?: string;
  /** Set if the subject is a peer, one of its uplinks, a service or a site. */
  readonly about?: About | null | undefined;
  /** What is the matter, on what, why: one sentence. */
  readonly text: string;
  /** What to do, in order. */
  readonly steps: readonly Advice[];
  /** In place of the condition's. */
  readonly severity?: Severity;
  /** The counts that it rests on. */
  readonly deviation?: DeviationFacts;
}

/** One row of the table of health conditions. */
export interface Condition {
  readonly code: string;
  readonly severity: Severity;
  readonly area: Area;
  /** The cause, for the page of conditions. */
  readonly summary: string;
  /** What an operator sees while it holds. */
  readonly symptoms?: readonly string[];
  /** The agent is not ready while it holds. */
  readonly holdsBackReady?: true;
  /** Undefined: the facts to judge by are not there. */
  readonly detect: (facts: Facts) => readonly Instance[] | undefined;
}

export interface Finding extends Instance {
  readonly steps: readonly Step[];
  /** The steps in one line. */
  readonly remedy: string;
  readonly code: string;
  readonly severity: Severity;
  readonly area: Area;
  readonly symptoms: readonly string[];
}
