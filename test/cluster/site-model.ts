/** Derives which networks of the connected sites each host knows, and what that does to the traffic. Pure, and written from the manual. */
import type { Plan, Service, Site, Workload } from './contract.ts';
import { type Effect, hadIn } from './effects.ts';
import { HUB } from './plan.ts';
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
    const unsure = through(had(`rebuilt ${host}`).may, had(`changing networks of ${site}`).may);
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

  return {
    lacks,
    lost,
    blocks,
    /** An exit accepts only the sources and the destinations that it knows. */
    refuses: ({ exits }: Service, { fromVlan, toVlan }: Workload): Truth =>
      any(...exits.flatMap((exit) => [lacks(exit, fromVlan), lacks(exit, toVlan)])),
    /** The service has lost a destination. The hub's service leads to one branch, and a branch's to all other sites. */
    shrunk: ({ entry, exits }: Service): Truth =>
      any(
        ...Object.keys(plan.vlans ?? {})
          .filter((site) => (entry === HUB ? exits.includes(site) : site !== entry))
          .map((site) => lost(entry, site)),
      ),
  };
}
