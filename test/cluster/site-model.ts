/** Derives which networks of the connected sites each host knows, and what that does to the traffic. Pure, and written from the manual. */
import type { Part, Plan, Service, Site, Workload } from './contract.ts';
import { type Effect, hadIn } from './effects.ts';
import { type Hop, HUB, servicesOf } from './plan.ts';
import {
  ALWAYS,
  any,
  common,
  covers,
  every,
  FOREVER,
  instant,
  maybe,
  not,
  type Spans,
  type Truth,
  through,
  union,
  without,
} from './spans.ts';

const onward = ([first]: Spans) => (first ? [{ from: first.from, until: FOREVER }] : []);

/** `isolated`: the times at which a branch surely gets no news from the head office. */
export function sitesModelOf(plan: Plan, effects: readonly Effect[], isolated: (branch: Site) => Spans) {
  const had = hadIn(effects);

  /** A branch keeps the old networks for as long as it is isolated. */
  function toggled(host: Site, site: Site): Truth {
    const name = `toggled ${site} at ${host}` as const;
    const gaps = host === HUB ? [] : isolated(host);
    const heard = (ms: number) => gaps.find((gap) => covers([gap], instant(ms)))?.until ?? ms;
    return hadIn(effects.map((one) => ({ ...one, from: heard(one.from), ending: heard(one.ending) })))(name);
  }

  /** The host's rules do not count the VLAN among the networks of the site. */
  function lacks(host: Site, site: Site | undefined): Truth {
    if (site === undefined) return maybe();
    const { must, may } = plan.vlans?.[site] === 'new' ? not(toggled(host, site)) : toggled(host, site);
    const changing = had(`changing networks of ${site}`).may;
    const rebuilt = through(had(`rebuilt ${host}`).may, changing);
    // A restored branch has the networks of its backup until it hears from the head office.
    const cutOff = host === HUB ? [] : common(through(rebuilt, isolated(host)), onward(changing));
    const unsure = union(rebuilt, cutOff);
    return { must: without(must, unsure), may: union(may, unsure) };
  }

  /** The host lacks the VLAN, and has had it before. */
  function lost(host: Site, site: Site): Truth {
    const { must, may } = plan.vlans?.[site] === 'new' ? toggled(host, site) : { must: ALWAYS, may: ALWAYS };
    // A replacement has never carried the networks that its predecessor lost.
    const joined = had(`replaced ${host}`).may.at(-1)?.until ?? -FOREVER;
    return every(lacks(host, site), {
      must: onward(must.filter(({ until }) => until > joined)),
      may: onward(may),
    });
  }

  /** sites.md: the other sites block a network that has left. A replacement reads that in the log too. */
  function blocks(host: Site, site: Site | undefined): Truth {
    if (site === undefined) return maybe();
    return {
      must: lost(host, site).must,
      may: common(lacks(host, site).may, union(lost(host, site).may, onward(lost(HUB, site).may))),
    };
  }

  /** The host has applied the removal of the standby hub or the link. A restored host may have any earlier layout. */
  function removed(host: Site, part: Part | undefined): Truth {
    if (part === undefined) return maybe();
    const { must, may } = had(`no ${part} at ${host}`);
    const changing = had(`changing ${part}`).may;
    const unsure = common(through(had(`rebuilt ${host}`).may, changing), onward(changing));
    return { must: without(must, unsure), may: union(may, unsure) };
  }

  /** The host does not know the service, or does not count this site among its exits. */
  const unlisted = (host: Site, { needs, exits }: Service, exit = exits[0]): Truth =>
    any(
      removed(host, needs),
      removed(host, exit !== exits[0] && exit === plan.layout?.standby ? 'standby hub' : undefined),
    );

  /** The service has lost a destination. A service to the hub leads to all other sites, unless another one leads there directly. */
  function shrunk(service: Service): Truth {
    const {
      entry,
      exits: [target],
    } = service;
    const ofSite = (site: Site): Truth => {
      const direct = servicesOf(plan).find((one) => one.entry === entry && one.exits[0] === site);
      const { must, may } = lost(entry, site);
      if (direct?.needs === undefined) return { must, may };
      const takes = direct.name === service.name ? not(unlisted(entry, direct)) : unlisted(entry, direct);
      return { must: must.filter((span) => covers(takes.must, span)), may };
    };
    return any(
      ...Object.keys(plan.vlans ?? {})
        .filter((site) => (target === HUB ? site !== entry : site === target))
        .map(ofSite),
    );
  }

  return {
    unlisted,
    lacks,
    lost,
    blocks,
    /** An exit accepts only the services, the sources and the destinations that it knows. */
    refuses: ({ service, exit }: Hop, { fromVlan, toVlan }: Workload): Truth =>
      any(unlisted(exit, service, exit), lacks(exit, fromVlan), lacks(exit, toVlan)),
    shrunk,
  };
}
