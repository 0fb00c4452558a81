/** The access rules with their sites and groups resolved. policy.ts defines their meaning. */
import type { AccessTerms } from '../../src/vocabulary/access.ts';
import type { Cidr, SiteId } from '../../src/vocabulary/brand.ts';

export interface PolicyRule extends Pick<AccessTerms, 'protocol' | 'ports'> {
  /** A `block` is a `deny` that precedes every `allow`. */
  readonly action: 'allow' | 'deny';
  /** A `deny` that decides nothing. Only a policy that asks for such rules has them. */
  readonly isLogOnly?: true;
  /** That of the stored rule, `BRANCHES_APART`, or that of a route which is an exception to it. */
  readonly key: string;
  readonly sources: readonly Cidr[];
  /** Those of `sources` that `internet` stands for. They do not match the programs of a site's gateway. */
  readonly publicSources?: readonly Cidr[];
  /** The rule also matches a source that is in no site's networks, if its entry is a gateway of one of these sites. */
  readonly origins: readonly SiteId[];
  readonly destinations: readonly Cidr[];
}

export interface AccessPolicy {
  /** The first rule that matches decides: the operators' `block`, `allow` and `deny`, and then the derived rules. But see `withoutExceptions`. */
  readonly rules: readonly PolicyRule[];
  /** The networks of all sites. */
  readonly listed: readonly Cidr[];
}
