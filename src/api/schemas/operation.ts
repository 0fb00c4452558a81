import type { TSchema } from 'typebox';
import type { Scope } from '../../commands/scopes.ts';
import type { LaneName } from './lanes.ts';

/** The conditions that an operation puts on its caller. */
export interface Access {
  /** `none`: no token; `any`: a token of any scope; `peer`: another agent, which gossip authenticates. */
  readonly scope: Scope | 'none' | 'any' | 'peer';
  /** Answers before bootstrap. */
  readonly bare?: true;
  /** Answers outside API_OPERATOR_NETWORKS. */
  readonly public?: true;
  /** Answers ordinary clients on a peer with `api_access: internal`. */
  readonly internal?: true;
  /**
   * A limited member may ask this of a full one. It passes every `change` on, and the full member checks the resulting events
   * (commands/site-rights.ts).
   */
  readonly forSites?: 'change' | 'question';
  /** The `:id` of its path names the member that answers. Another member is asked at this path, which every release has. */
  readonly forwardedAs?: string;
  /** A second scope that is enough. */
  readonly orScope?: Scope;
  /** Needs no token when the request comes from this host. */
  readonly loopbackOpen?: true;
}

/** An answer that is not, or not only, JSON. */
export interface MediaAnswer {
  readonly content: Readonly<Record<string, { readonly schema: TSchema }>>;
}

export interface Operation extends Access {
  /** The method's name in generated clients. It never changes once released. */
  readonly id: string;
  readonly summary: string;
  /** A POST or PUT that changes no configuration, and so takes neither an Idempotency-Key nor a fence. */
  readonly transient?: true;
  /** It has a twin under `/v1/dry-run`. Its handler must change nothing before its first command. */
  readonly dryRun?: true;
  /** Changes one entity, and honours If-Match. */
  readonly versioned?: true;
  /** Set if the cost grows with the cluster or its log. A request with `at` takes the lane `past` instead. */
  readonly lane?: LaneName;
  /** By status. Tests check every answer against these; the server does not filter. */
  readonly answers: Readonly<Record<number, TSchema | MediaAnswer>>;
}
