/**
 * Lets a flow between two sites change its path without a change of its conntrack entries. Pure.
 *
 * Each request moves its flow to the tunnel that it came from (way-back.ts), so the two directions normally pass the same hubs and
 * their firewalls. If no request has come for two seconds, that tunnel may be dead. The replies then take this host's route to the
 * client's site, which follows the failover.
 *
 * A hub can therefore see one direction alone. Conntrack finds no flow for an echo reply, an ICMP error or a TCP segment outside its
 * window, so the hub carries those on by their addresses. The far gateway has the flow, and decides.
 */

import type { NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  jumpTo,
  loadCt,
  loadMeta,
  lookupSet,
  matchCtLabel,
  matchCtState,
  matchFamily,
  notInSet,
  renewInSet,
  setMark,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { networkIndex } from '../../vocabulary/net/network-index.ts';
import { networkSets } from '../shared/network-sets.ts';
import { accept, isReply, matchCtKind, matchKind } from '../shared/packets.ts';
import { type ClassHead, describeClass, lookupsOf, matchClass } from '../shared/select.ts';
import { outOfTunnel, tcp } from '../shared/shortcuts.ts';
import { LABEL, MARK, timedSet } from '../state.ts';
import type { compileKeptSources, KeptSources } from './kept-sources.ts';
import { PAIRS } from './twins.ts';

type Match = readonly NftExpression[];

const RECENT = timedSet('recent_requests', undefined, ['mark']);
const [back, drop] = [verdict('return'), verdict('drop')];
const toLastTunnel = [loadCt('mark'), storeMeta('mark')];
const replyToTunnel = [...isReply, ...matchCtKind(MARK.tunnel)];

const rule = (comment: string, ...expressions: Match): NftRule => ({ comment, expressions });

/** A host with one tunnel needs no timer: only a flow whose tunnel was removed has another way. */
function recency([only, ...others]: readonly number[]) {
  if (only !== undefined && others.length === 0) {
    const is = (operator: '==' | '!=') => [loadCt('mark'), compare(operator, hostWord(only))];
    return { note: [], isRecent: is('=='), isStale: is('!=') };
  }
  const byId = (use: (set: string) => NftExpression) => [loadCt('id'), use(RECENT.name)];
  return { note: byId(renewInSet), isRecent: byId(lookupSet), isStale: byId(notInSet) };
}

/**
 * @param classes the routes of the services that enter here
 * @param tunnels the marks of all tunnels
 */
export function compileSiteFlows(
  { entries, own, sites = [] }: KeptSources,
  { clients, shown }: ReturnType<typeof compileKeptSources>,
  classes: readonly ClassHead[],
  tunnels: readonly number[],
) {
  const { overlaps } = networkIndex(sites);
  const owners = networkSets(
    'next_hops',
    entries.flatMap(({ mark, networks }) =>
      networks.filter(overlaps).map((cidr) => ({ cidr, tunnel: mark })),
    ),
    'mark',
  );
  const isSite = owners.sets.length > 0 && own.tunnels.length > 0;
  const { covers: isCarriedOn } = networkIndex(isSite && tunnels.length > 1 ? own.networks : []);
  const transit = networkSets(
    'transit',
    sites.filter(isCarriedOn).map((cidr) => ({ cidr })),
  );
  const { note, isRecent, isStale } = isSite ? recency(tunnels) : { note: [], isRecent: [], isStale: [] };

  /** Runs `rules` for a packet from one site to another that conntrack has found no flow for. */
  function ifStateless(name: string, rules: readonly NftRule[]) {
    const toSite = transit
      .lookups('dest')
      .map((one) => rule(`its destination is in ${one.name}`, ...one.match, goTo(name)));
    return {
      rules: (toSite.length > 0 ? [name] : []).map(() =>
        rule('without a flow', ...matchCtState('invalid'), ...outOfTunnel, jumpTo(`${name}_from`)),
      ),
      chains: [
        { name: `${name}_from`, rules: clients.ifSource(goTo(`${name}_to`)) },
        { name: `${name}_to`, rules: toSite },
        { name, rules },
      ],
    };
  }
  const admit = ifStateless('admit_stateless', [rule('its route', goTo('permit'))]);
  const carry = ifStateless('carry_stateless', [
    rule('the mark of its way back', ...setMark(0), jumpTo('next_hop')),
    rule('into another tunnel', ...matchKind(MARK.tunnel), accept),
    rule('its replies would not find the tunnel', ...tcp, drop),
  ]);

  const chains: readonly NftChain[] = [
    {
      name: 'late_reply',
      rules: shown
        .ifSource(goTo('next_hop'))
        .map((one) => rule(one.comment, ...matchCtLabel(LABEL.kept), ...one.expressions)),
    },
    {
      name: 'next_hop',
      rules: lookupsOf(classes).map((one) =>
        rule(
          describeClass(one),
          ...matchFamily(one.of.family),
          ...matchClass(one, 'packet'),
          storeMeta('mark'),
          goTo('check_next_hop'),
        ),
      ),
    },
    {
      name: 'check_next_hop',
      rules: [
        rule('the route leads back', loadMeta('mark'), loadMeta('iifname', 1), lookupSet(PAIRS), drop),
        ...owners
          .lookups('dest')
          .map((one) => rule(`it leads to that site, ${one.name}`, ...one.match, back)),
        rule("an operator's route leads elsewhere", ...setMark(0), ...toLastTunnel),
      ],
    },
    ...admit.chains,
    ...carry.chains,
  ];
  return {
    sets: [RECENT, ...owners.sets, ...transit.sets] satisfies NftSet[],
    chains,
    /** For a request out of a tunnel. It is empty where replies need no timer. */
    noteRequest: note,
    /** Matches a reply that returns into the tunnel of its last request. */
    isRecent: isRecent,
    /** Gives a reply the mark of its tunnel, and ends with `then`. */
    returnReply: (comment: string, then: Match): readonly NftRule[] =>
      isSite
        ? [
            rule(comment, ...replyToTunnel, ...toLastTunnel, ...isStale, jumpTo('late_reply')),
            rule('it has its tunnel', ...replyToTunnel, ...then),
          ]
        : [rule(comment, ...replyToTunnel, ...toLastTunnel, ...then)],
    /** For the chains `border` and `prerouting`. */
    admitStateless: admit.rules,
    carryStateless: carry.rules,
  };
}

export type SiteFlows = ReturnType<typeof compileSiteFlows>;
