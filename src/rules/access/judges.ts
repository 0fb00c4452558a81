/** The chains that apply a policy to one packet. Each returns if the packet may pass, and otherwise goes to `access_denied`. Pure. */

import type { PolicyRule } from '../../../projections/access/policy.ts';
import type { DesiredAccess } from '../../../projections/desired/contract.ts';
import type { NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import { goTo, jumpTo, storeMeta, verdict } from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { isHexIn } from '../../vocabulary/net/cidr.ts';
import { peek } from '../shared/select.ts';
import { countRule } from './counters.ts';
import { logRules } from './log.ts';
import { compileLookups, type Lookups, type Row } from './lookups.ts';

const EVERYWHERE = ['0.0.0.0/0', '::/0'] as Cidr[];
/** The register behind the longest key. */
const SPARE = 12;

const rule = (comment: string, ...expressions: readonly NftExpression[]): NftRule => ({
  comment,
  expressions,
});

/** The ways in which a rule can match a sender. */
type Kind = 'address' | 'public' | 'peer' | 'site' | 'self' | 'answer';

/** `addresses`: those in hex with which the exits see this host's own programs. */
function sendersOf(access: DesiredAccess, addresses: readonly string[]) {
  const isOwnSite = ({ origins }: PolicyRule) => access.site !== undefined && origins.includes(access.site);
  const named = ({ sources, publicSources }: PolicyRule) =>
    publicSources ? [...new Set(sources).difference(new Set(publicSources))] : sources;
  return {
    address: named,
    answer: named,
    public: ({ publicSources = [] }) => publicSources,
    peer: ({ origins }) => {
      const sites = new Set<string | undefined>(origins);
      return access.peers.flatMap(({ site, mark }) => (sites.has(site) ? mark : []));
    },
    site: (one) => (isOwnSite(one) ? EVERYWHERE : []),
    self: ({ sources }) =>
      EVERYWHERE.filter((all) => addresses.some((hex) => isHexIn([all], hex) && isHexIn(sources, hex))),
  } satisfies Record<Kind, (one: PolicyRule) => Row['senders']>;
}

type Effect = PolicyRule['action'] | 'log';

/** The order within a run of rules with one effect does not matter. */
function runsOf(rules: readonly PolicyRule[]) {
  const runs: { readonly effect: Effect; readonly rules: PolicyRule[] }[] = [];
  for (const one of rules) {
    const [last, effect] = [runs.at(-1), one.isLogOnly ? 'log' : one.action] as const;
    if (last?.effect === effect) last.rules.push(one);
    else runs.push({ effect, rules: [one] });
  }
  return runs;
}

interface Judge {
  readonly name: string;
  readonly kinds: readonly Kind[];
  /** Only a connection's entry counts it as allowed, and applies the rules that only log. */
  readonly role: 'entry' | 'later' | 'forged';
  /** The chain that judges a denied packet again. */
  readonly appeal?: string;
}

/** `internet` matches no address of a site, and no program of a site's gateway. */
const judgesAt = ({ site }: DesiredAccess): readonly Judge[] => [
  { name: 'access_listed_client', kinds: ['address'], role: 'entry' },
  { name: 'access_other_client', kinds: ['address', 'public', 'site'], role: 'entry' },
  { name: 'access_other_own', kinds: ['address', site ? 'site' : 'public', 'self'], role: 'entry' },
  { name: 'access_listed_arrival', kinds: ['address'], role: 'later' },
  { name: 'access_other_arrival', kinds: ['address', 'public', 'peer'], role: 'later' },
  { name: 'access_answer', kinds: ['answer'], role: 'later', appeal: 'access_listed_arrival' },
  { name: 'access_forged', kinds: ['address', 'peer'], role: 'forged' },
];

/** The names of the maps begin with `prefix`. */
function compilePolicy(
  prefix: string,
  policy: readonly PolicyRule[],
  judges: readonly Judge[],
  senders: ReturnType<typeof sendersOf>,
): { readonly sets: readonly NftSet[]; readonly chains: readonly NftChain[] } {
  const kinds = [...new Set(judges.flatMap((judge) => judge.kinds))];
  const runs = runsOf(policy).map(({ effect, rules }, at) => {
    const lookups = kinds.map((kind): [Kind, Lookups] => [
      kind,
      compileLookups(
        `${prefix}${effect}${at}_${kind === 'answer' ? 'address' : kind}`,
        rules.map((one) => ({ ...one, senders: senders[kind](one) })),
        kind === 'answer' ? 'answer' : 'packet',
      ),
    ]);
    return { effect, at, lookups: new Map(lookups) };
  });
  const logChains: NftChain[] = [];
  function chainOf({ name: judge, kinds, role, appeal }: Judge): NftChain {
    const rules = runs.flatMap(({ effect, at, lookups }) => {
      const tests = kinds.flatMap((kind) => lookups.get(kind)?.tests ?? []);
      if (effect === 'deny')
        // A full map of counts would end the rule, so the refusal is in a chain of its own.
        return tests.map(({ name, match }) =>
          appeal
            ? rule(name, ...peek(match, SPARE), goTo(appeal))
            : rule(name, ...match, storeMeta('mark'), goTo('access_denied')),
        );
      if (effect === 'allow')
        return (role === 'forged' ? [] : tests).map(({ name, family, match }) =>
          rule(
            name,
            ...peek(match, SPARE),
            ...(role === 'entry' ? countRule(family) : []),
            verdict('return'),
          ),
        );
      if (role !== 'entry') return [];
      // The packet goes on and must keep its mark, so each rule of the log looks the counter up again.
      const name = `access_log_${judge.slice('access_'.length)}${at}`;
      const first = tests.map(({ name: map, family, match }, index) => {
        const counter = peek(match, SPARE);
        logChains.push({ name: `${name}_${index}`, rules: logRules([family], counter) });
        return rule(map, ...counter, ...countRule(family), goTo(`${name}_${index}`));
      });
      logChains.push({ name, rules: first });
      return rule('the rules that only log', jumpTo(name));
    });
    return { name: judge, rules };
  }
  return {
    sets: runs.flatMap(({ lookups }) => [...lookups.values()].flatMap(({ sets }) => sets)),
    chains: [...judges.map(chainOf), ...logChains],
  };
}

export function compileJudges(access: DesiredAccess, addresses: readonly string[]) {
  const senders = sendersOf(access, addresses);
  const parts = [
    compilePolicy('', access.rules, judgesAt(access), senders),
    ...(['outbound', 'inbound'] as const).map((direction) =>
      compilePolicy(
        `${direction}_`,
        access.uplink?.[direction].rules ?? [],
        [{ name: `access_${direction}`, kinds: ['address'], role: 'entry' }],
        senders,
      ),
    ),
  ];
  return { sets: parts.flatMap(({ sets }) => sets), chains: parts.flatMap(({ chains }) => chains) };
}
