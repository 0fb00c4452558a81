/** The access rules in the history of a network: the ones that concern it, and the access that they leave of a route. */

import { addsRule, RULE_ADDED } from '../../events/access-rules.ts';
import type { LogReader } from '../../events/log/contract.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import { groupNameOf, isAccessGroup } from '../../src/vocabulary/access.ts';
import type { Cidr, ServiceId } from '../../src/vocabulary/brand.ts';
import { bitsOf, cidrOfBits } from '../../src/vocabulary/net/cidr.ts';
import { type Choice, choiceOf, destinationOf, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { ruleBoxes } from '../access/boxes.ts';
import { divide, entryPolicy } from '../access/entry.ts';
import type { AccessPolicy } from '../access/policy.ts';
import { isPrivate } from '../desired/site-networks.ts';
import { type Box, flowsOf, intersection, trafficOf } from '../effect/box.ts';
import { regionOf } from '../effect/region.ts';
import type { Views } from '../views.ts';

/** The keys of the rules that may ever have matched traffic from or to a network. `sites` have had a part of it. */
export function* rulesAbout(
  log: Pick<LogReader, 'pages'>,
  network: Cidr,
  sites: ReadonlySet<string>,
): Work<ReadonlySet<string>> {
  const isNear = (end: string): boolean => {
    if (groupNameOf(end)) return sites.size > 0;
    if (!isAccessGroup(end)) return end.includes('/') ? overlaps(end, network) : sites.has(end);
    return end === 'all' || (end === 'branches' ? sites.size > 0 : !isPrivate(network));
  };
  const keys = new Set<string>();
  for (const page of log.pages({ types: RULE_ADDED })) {
    for (const { entity, data } of page.filter(addsRule))
      if (data.to.some(isNear) || data.from.some((end) => end !== 'all' && isNear(end))) keys.add(entity);
    yield;
  }
  return keys;
}

interface Path extends Partial<Choice<string>> {
  readonly service_id: string;
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
}

/** The keys of the rules that shape a path. */
export interface Ruled {
  /** The `deny` rules that take parts of it away. */
  readonly deniedBy?: readonly string[];
  /** Without this `allow`, the path would be denied. */
  readonly allowedBy?: string;
}

function boxOf(path: Path): Box {
  const dest = bitsOf(destinationOf(path));
  const source = path.source_cidr === null ? dest.charAt(0) : bitsOf(path.source_cidr);
  return { source, dest, traffic: trafficOf(path, 'ipv4') };
}

/** The parts of a route's path to a network that may pass: the rest beside the `deny` rules, and each part that an `allow` opens. */
export function* underPolicy<Routed extends Path>(
  views: Views,
  policy: AccessPolicy,
  path: Routed,
  network: Cidr,
): Work<readonly (Routed & Ruled)[]> {
  const route = boxOf(path);
  const asked = intersection(route, { ...route, dest: bitsOf(network) });
  const entry = views.services.get(path.service_id as ServiceId)?.source_peer_id;
  const atEntry = entryPolicy(policy, views.sites(), entry && views.peers.get(entry)?.site_id);
  const parts = yield* divide(atEntry, regionOf(asked));
  const keysOf = (action: string) =>
    new Set(parts.flatMap(({ rule }) => (rule?.action === action ? rule.key : [])));
  const [deniedBy, allowing] = [[...keysOf('deny')], keysOf('allow')];
  const rest = parts.some(({ rule }) => rule === undefined)
    ? [deniedBy.length === 0 ? path : { ...path, deniedBy }]
    : [];
  if (allowing.size === 0 || rest[0] === path) return rest;
  const opened = (yield* ruleBoxes(policy, asked, atEntry.sourcesOf))
    .filter(({ rule }) => allowing.has(rule.key))
    .map(({ rule, ...allowed }) => {
      const box = intersection(route, allowed);
      const ports = flowsOf(box).protocols?.[0]?.ports;
      return {
        ...path,
        source_cidr: box.source.length === 1 ? null : cidrOfBits(box.source),
        dest_cidr: cidrOfBits(box.dest),
        ...choiceOf({ ...path, protocol: path.protocol ?? rule.protocol, ports }),
        allowedBy: rule.key,
      };
    });
  return [...rest, ...opened];
}
