/** Follows whether the firewall of a hub or a standby lets its branches' internet traffic out. Other hosts read no rules. */

import { isHub } from '../../projections/sites/layout.ts';
import { sitesBehindHub } from '../../projections/sites/table.ts';
import type { Views } from '../../projections/views.ts';
import type { InternetFacts } from '../health/facts.ts';
import { internetObstacles, PUBLIC_NETWORKS } from '../host/firewall/internet.ts';
import { createFirewallReader, type FirewallDeps } from '../host/firewall/reader.ts';
import { addressOf } from '../reconcilers/network/addresses.ts';
import { recurring } from '../scheduling/recurring.ts';
import { createTimeShare } from '../scheduling/time-share.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';

export interface InternetExitDeps extends FirewallDeps {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly views: Pick<Views, 'sites' | 'peers'>;
  readonly logger: Record<'warn', (fields: object, text: string) => void>;
}

/** iptables-legacy gives no notice of a changed rule. */
const POLL_MS = 2_000;
/** Reads of the rules take at most this share of the time. */
const READ_SHARE = 1 / 200;
/** Of each family. Each network is evaluated against every rule. */
const MAX_CLIENTS = 8;

export function createInternetExitWatch(local: PeerId, { kernel, clock, views, logger }: InternetExitDeps) {
  const judge = createFirewallReader({ elements: true }, { kernel, clock });
  const share = createTimeShare(READ_SHARE);
  let facts: InternetFacts = { sites: [], obstacles: [] };
  let turn = Promise.resolve();
  let waiting = 0;

  async function read(): Promise<InternetFacts> {
    const self = views.peers.get(local);
    const sites = isHub(views.sites().layout, self?.site_id)
      ? sitesBehindHub(views.sites()).filter(({ id }) => id !== self?.site_id)
      : [];
    if (sites.length === 0) return { sites: [], obstacles: [] };
    const begun = clock.monotonic();
    const networks: readonly string[] = sites.flatMap((site) => site.networks);
    // Clients also use an IPv6 prefix that their site does not list.
    const clients = PUBLIC_NETWORKS.flatMap((cidr) => {
      const own = networks.filter((one) => one.includes(':') === cidr.includes(':'));
      return own.length > 0 ? own.slice(0, MAX_CLIENTS) : cidr.includes(':') ? '::/0' : '0.0.0.0/0';
    });
    const ways = await Promise.all(PUBLIC_NETWORKS.map((cidr) => kernel.rt.routeTo(addressOf(cidr))));
    const obstacles = await judge((host) => {
      const uplinks = PUBLIC_NETWORKS.flatMap((cidr, at) => {
        const link = host.links.find(({ index }) => index === ways[at]?.oif);
        return link ? { cidr, link } : [];
      });
      return internetObstacles(host, { clients, uplinks, applies: self?.forward_rules === 'apply' });
    });
    share.spend(begun, clock.monotonic() - begun);
    return { sites: sites.map(({ name }) => name), obstacles };
  }

  /** Ends once the facts are newer than the call. */
  function look(): Promise<void> {
    waiting += 1;
    turn = turn.then(async () => {
      facts = await read().catch((error: unknown) => {
        logger.warn({ err: error }, "could not check the firewall for the branches' internet traffic");
        share.spend(clock.monotonic(), POLL_MS / 10);
        return facts;
      });
      waiting -= 1;
    });
    return turn;
  }
  const poll = recurring(clock, POLL_MS, () => {
    if (waiting === 0 && clock.monotonic() >= share.restUntil()) void look();
  });

  return {
    facts: () => facts,
    look,
    start: poll.start,
    async stop(): Promise<void> {
      poll.stop();
      await turn;
    },
  };
}
