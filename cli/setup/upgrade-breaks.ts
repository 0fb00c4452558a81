/** The changes of 2.0 that have no setting to keep, and that would cut something on this host. Pure, apart from reading the log. */

import type { LogReader } from '../../events/log/contract.ts';
import { MIN_PEER_VERSION } from '../../events/release.ts';
import { endsIn } from '../../projections/access/ends.ts';
import { uplinkPolicy } from '../../projections/access/uplink.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import {
  connectionsIn,
  missingConnections,
  takesWholeSite,
} from '../../projections/sites/stored-connections.ts';
import { relaysOf } from '../../projections/sites/table.ts';
import type { Views } from '../../projections/views.ts';
import { outdatedMembers, versionsText } from '../../src/commands/release-gate.ts';
import { overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { ruleNumbersText } from '../../src/vocabulary/text/access-text.ts';
import { timeOf } from '../../src/vocabulary/time/hlc.ts';

/** A monthly job still counts as a client. */
const RECENT_MS = 32 * 86_400_000;

export interface UpgradeFacts {
  readonly log: Pick<LogReader, 'origin' | 'read'>;
  readonly views: Views;
  readonly now: number;
  readonly hasCertificate: boolean;
  /** A flow that this host forwards only because Arctic has turned forwarding on. */
  readonly strayFlow: string | undefined;
}

function olderMembers({ log, views }: UpgradeFacts): string | undefined {
  const older = outdatedMembers(views, MIN_PEER_VERSION).filter(({ id }) => id !== log.origin);
  if (older.length === 0) return undefined;
  return `This host would refuse its peers before v${MIN_PEER_VERSION}: ${versionsText(older)}. Upgrade them to that version first, or upgrade all hosts at once.`;
}

function plainClients({ log, now, hasCertificate }: UpgradeFacts): string | undefined {
  const uses = hasCertificate
    ? []
    : log.read({ types: ['credential.used'] }).filter(({ hlc }) => now - timeOf(hlc) < RECENT_MS);
  const remote = new Set(
    uses.flatMap(({ actor: { address } }) => (address && !/^(::1$|127\.)/.test(address) ? address : [])),
  );
  if (remote.size === 0) return undefined;
  return `API clients at ${[...remote].slice(0, 10).join(', ')} use plain HTTP, which this host would refuse. Upgrade each CLI, give other clients an https:// URL, and name a TLS proxy in API_TRUSTED_PROXIES.`;
}

function narrowedSites({ log, views }: UpgradeFacts): readonly string[] {
  return connectionsIn(views)
    .filter(({ service }) => service.source_peer_id === log.origin && service.on_failure === 'reject')
    .filter(({ routes }) => !routes.some(takesWholeSite))
    .map(
      ({ service: { name } }) =>
        `Service ${name} carries only a part of its site's traffic, and this host would keep the rest off the default route. If that route leads to the other site, add a specific route for it. A wider route of this host, such as one for the internet, would take that rest too.`,
    );
}

/** The table of sites connects every site, and chooses the exits itself. */
function changedConnections({ log, views }: UpgradeFacts): readonly string[] {
  const sites = views.sites();
  const missing = missingConnections(views)
    .filter(({ entry, is_direct }) => entry === log.origin && !is_direct)
    .map(
      ({ to }) =>
        `This host has no service to site ${sites.nameOf(to)}, and would be connected to it. If the sites must stay apart, add a rule with 'arctic access deny' first.`,
    );
  const lostExits = connectionsIn(views)
    .filter(({ entry }) => entry === log.origin)
    .flatMap((one) => {
      const usual = [...(sites.get(one.to)?.gateways ?? []), ...relaysOf(sites, one)];
      const own = namedExits(one.service)
        .filter((exit) => !usual.includes(exit))
        .flatMap((exit) => views.peers.get(exit) ?? [])
        .filter(({ membership }) => membership === 'member');
      return own.length === 0
        ? []
        : `Service ${one.service.name} would lose its fallback exit ${own.map(({ name }) => name).join(', ')}, because the sites decide its exits. For a second path, use 'arctic sites connect --standby-hub'.`;
    });
  return [...missing, ...lostExits];
}

function strayForwarding({ log, views, strayFlow }: UpgradeFacts): string | undefined {
  const own = views.services
    .list()
    .filter((one) => [one.source_peer_id, ...namedExits(one)].includes(log.origin));
  if (strayFlow === undefined || own.length === 0) return undefined;
  return `This host forwards ${strayFlow} only because Arctic has turned forwarding on, and would refuse that. To stay a router:\n  echo net.ipv4.ip_forward=1 >/etc/sysctl.d/forward.conf`;
}

/** The access rules that decide otherwise at this gateway. */
function changedRules({ log, views }: UpgradeFacts): readonly string[] {
  const [sites, site] = [views.sites(), views.peers.get(log.origin)?.site_id];
  const own = endsIn(sites).networksOf(site ? [site] : []);
  const { outbound, inbound } = uplinkPolicy({ rules: views.accessRules(), sites }, site) ?? {};
  const onUplink = [
    ...(outbound?.rules ?? []).map((rule) => ({ ...rule, hosts: rule.sources })),
    ...(inbound?.rules ?? []).map((rule) => ({ ...rule, hosts: rule.destinations })),
  ].filter(
    ({ action, hosts }) => action === 'deny' && hosts.some((cidr) => own.some((one) => overlaps(one, cidr))),
  );
  const numbers = [...new Set(onUplink.flatMap(({ key }) => views.accessNumbers().numberOf(key) ?? []))];
  const { branches_reach, standby_hub_id } = sites.layout ?? {};
  return [
    ...(numbers.length > 0
      ? [
          `This host would apply ${ruleNumbersText(numbers)} on its own uplink too, because a rule for 'internet' now holds there. Check 'arctic access list', and allow the traffic that must still pass.`,
        ]
      : []),
    ...(site && site === standby_hub_id && branches_reach === 'hub'
      ? [
          "The branches would reach this standby's networks, as they reach the hub's. If they must not, add a rule with 'arctic access deny' for each direction first.",
        ]
      : []),
  ];
}

export const upgradeBreaks = (facts: UpgradeFacts): readonly string[] =>
  [
    olderMembers(facts),
    plainClients(facts),
    ...narrowedSites(facts),
    ...changedConnections(facts),
    ...changedRules(facts),
    strayForwarding(facts),
  ].filter((one) => one !== undefined);
