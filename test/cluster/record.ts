/** All that one life of a cluster has shown, as plain data. The rules read nothing else, so they can judge a saved record again. */
import type { Plan, Site, Span, Witnessed } from './contract.ts';
import type { Effect } from './effects.ts';

/** One reason why the traffic of a service is not carried, in a verdict or a period. */
export interface Claim {
  readonly traffic: string;
  readonly protocols: string;
  readonly cause: string;
  readonly isCounted?: boolean;
}

/** The span is the time that the answer took, or the past moment that it is about. */
export interface Asked extends Span {
  readonly question: string;
  readonly site: Site;
}

export interface Said extends Asked {
  readonly service: string;
  /** The answer is about the addresses of this workload alone. */
  readonly workload?: string;
  /** Empty if the traffic is carried. */
  readonly claims: readonly Claim[];
  /** The exit for TCP. Absent if the answer names none. */
  readonly exit?: Site;
  /** The answer has only the gravest claim. */
  readonly isBrief?: boolean;
}

export interface Period extends Span, Claim {
  /** For `no_route`, it names the traffic. */
  readonly detail?: string | null;
  readonly site: Site;
  readonly service: string;
}

/** A condition in a host's log, or an event, whose span is empty. */
export interface Episode extends Span {
  readonly site: Site;
  readonly alarm: string;
  /** Above 1 if the log has joined several episodes. */
  readonly times: number;
  /** The peer was last heard at `from`, and its silence had begun by this time. */
  readonly beganBy?: number;
}

/** The head office's story of the whole cluster. */
export interface Told extends Span {
  readonly incidents: readonly {
    readonly cause: string;
    readonly severity: string;
    readonly sites: readonly Site[];
    readonly services: readonly {
      readonly name: string;
      readonly traffic: string;
      readonly inferred: boolean;
    }[];
  }[];
  readonly downOnMap: readonly Site[];
  /** Of the present: the unreachable peers, and the services of silent sites that go directly. */
  readonly metrics?: { readonly unreachable: readonly string[]; readonly unencrypted: readonly string[] };
}

export interface Present {
  readonly stories?: Told[];
  readonly verdicts: Said[];
  /** Warnings and critical conditions, as `CODE SUBJECT`. The metrics have only the code. */
  readonly alarms: (Asked & { readonly shown: readonly string[] })[];
  readonly probes: (Asked & { readonly isReady: boolean; readonly hasExits: boolean })[];
  readonly unanswered: (Asked & { readonly error: string })[];
}

export interface Past {
  readonly stories?: readonly Told[];
  readonly periods: readonly Period[];
  readonly episodes: readonly Episode[];
  readonly events: readonly Episode[];
  readonly incidents: readonly (Span & { readonly service: string; readonly cause: string })[];
  /** Other questions than the whole history, each about one moment. */
  readonly moments: readonly Said[];
  /** The command `which --at`, which follows the traffic through a hub. */
  readonly ways: readonly Said[];
  /** The periods in the audit report of each site. */
  readonly reported: readonly { site: Site; service: string; traffic: string; text: string }[];
  readonly drift: readonly (Asked & { readonly isMatched: boolean })[];
}

export interface Usage {
  readonly site: Site;
  readonly service: string;
  /** Of the service. */
  readonly id: string;
  readonly bytes: number;
  readonly clients: Readonly<Record<string, number>>;
  /** By the witnesses, before and after the question. */
  readonly least: number;
  readonly most: number;
}

/** The payload of a workload that has passed this end of the service. */
export const bytesAt = (
  witnessed: Witnessed,
  { id, site }: Pick<Usage, 'id' | 'site'>,
  bound: 'least' | 'most',
): number => (witnessed.bytesAt ? (witnessed.bytesAt[`${id} ${site}`] ?? 0) : witnessed.carriedBytes[bound]);

export interface Audit {
  readonly site: Site;
  readonly losses: number;
  readonly faultsOfWhole: readonly string[];
  /** Of the time since the schedule's end, if the host has lost events. */
  readonly faults: readonly string[];
}

/** The bundle of `audit export --all`, by the commands that read it offline. */
export interface Bundle {
  readonly faults: readonly string[];
  readonly members: readonly { readonly site: Site; readonly isCountersigned: boolean }[];
  /** Those of the entries, by `history --db`. */
  readonly periods: readonly Period[];
  /** The merged report, and the services in the table of routes that have measurements. */
  readonly report: string;
  readonly measured: readonly string[];
  /** The milliseconds in the report on the whole life, and in those on adjacent parts of it, by the name of each figure. */
  readonly figures?: { readonly whole: Figures; readonly parts: readonly Figures[] };
}

export type Figures = Readonly<Record<string, number>>;

/** The state at the end. */
export interface Final {
  readonly usage: readonly Usage[];
  readonly audits: readonly Audit[];
  readonly bundle?: Bundle;
  readonly roles: readonly { readonly site: Site; readonly peer: string; readonly role: string }[];
  /** The sites that the discovery of the head office lists, and whether their scrape has their id and services. */
  readonly scraped: Readonly<Record<Site, boolean>>;
}

/** The same questions about the life, before and after renames and a removal. Each text is one statement, without names. */
export interface Afterwards {
  readonly done: string;
  readonly before: readonly string[];
  readonly after: readonly string[];
}

export interface Life {
  readonly plan: Plan;
  readonly began: number;
  readonly ended: number;
  readonly effects: readonly Effect[];
  readonly complaints: readonly string[];
  /** By the name of a workload. */
  readonly witnessed: Readonly<Record<string, Witnessed>>;
  readonly present: Present;
  readonly past: Past;
  readonly final: Final;
  readonly afterwards?: Afterwards;
}
