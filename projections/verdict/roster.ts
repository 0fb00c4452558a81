/** The members and the services of the cluster over time. Hosts record names, and the roster turns them into IDs and back. Pure. */
import type { Lapse } from '../../src/vocabulary/time/period.ts';
import { distance, endOf, type Span, startOf } from './spans.ts';

/** It existed, or was a member, for its span. A null `from` is any earlier time. */
interface Thing extends Span {
  readonly id: string;
  readonly name: string;
  /** Every name that it has had, if it was renamed. */
  readonly names?: readonly (Span & { readonly name: string })[];
}

export interface Plan {
  readonly from: string | null;
  readonly entry: string;
  /** The target, then the fallback exits. */
  readonly exits: readonly string[];
  readonly on_failure?: Lapse['on_failure'] | undefined;
}

export interface RosterSite {
  readonly id: string;
  readonly name: string;
  readonly is_hub: boolean;
  /** It has been neither the hub nor the standby hub since the start of the range. */
  readonly is_branch?: true;
  /** Former ones too. */
  readonly gateway_ids: readonly string[];
  /** The gateways that have held its shared address, oldest first. */
  readonly holders: readonly (Span & { readonly id: string })[];
}

/** The reply of `GET /v1/sites`. */
export interface SiteList {
  readonly layout: { readonly hub_id: string; readonly standby_hub_id?: string } | null;
  readonly sites: readonly (Pick<RosterSite, 'id' | 'name' | 'is_hub'> & {
    readonly state: string;
    readonly gateways: readonly { readonly id: string; readonly name: string; readonly is_active: boolean }[];
    readonly services: readonly { readonly id: string }[];
  })[];
}

export interface Roster {
  readonly members: readonly Thing[];
  /** Each plan lasts until the next one. */
  readonly services: readonly (Thing & {
    readonly plans: readonly Plan[];
    readonly is_site_service?: true;
  })[];
  readonly sites?: readonly RosterSite[];
}

const LONG_AGO = new Date(0).toISOString();
const NEVER: Span = { from: null, until: LONG_AGO };

export const siteServiceIds = ({ sites }: Pick<SiteList, 'sites'>): ReadonlySet<string> =>
  new Set(sites.flatMap(({ services }) => services.map(({ id }) => id)));

/** The roster of one moment, from the lists of the API. */
export const rosterOf = (
  services: readonly {
    readonly id: string;
    readonly name: string;
    readonly source_peer_id: string;
    readonly target_peer_id: string;
    readonly fallback_peer_ids?: readonly string[] | undefined;
    readonly on_failure?: Plan['on_failure'];
  }[],
  peers: readonly {
    readonly id: string;
    readonly name: string;
    readonly state?: string;
    readonly member?: boolean | null;
  }[],
  { sites = [] }: Partial<Pick<SiteList, 'sites'>> = {},
  links = siteServiceIds({ sites }),
): Roster => ({
  sites: sites.map(({ id, name, is_hub, gateways }) => ({
    ...{ id, name, is_hub, gateway_ids: gateways.map((one) => one.id) },
    holders: gateways.flatMap((one) => (one.is_active ? { id: one.id, from: null, until: null } : [])),
  })),
  members: peers.map(({ id, name, state, member }) => {
    const isFormer = member === false || state === 'left' || state === 'removed';
    return { id, name, from: null, until: isFormer ? LONG_AGO : null };
  }),
  services: services.map(({ id, name, source_peer_id, target_peer_id, fallback_peer_ids, on_failure }) => ({
    ...{ id, name, from: null, until: null },
    ...(links.has(id) && { is_site_service: true }),
    plans: [
      {
        from: null,
        entry: source_peer_id,
        exits: [target_peer_id, ...(fallback_peer_ids ?? [])],
        on_failure,
      },
    ],
  })),
});

/** A problem without a start belongs to the present. */
type When = Pick<Span, 'from'>;
const timeOf = ({ from }: When): number =>
  from === null ? Number.MAX_VALUE : startOf({ from, until: null });
const holds = (span: Span, when: When): boolean =>
  startOf(span) <= timeOf(when) && timeOf(when) < endOf(span);

export type RosterIndex = ReturnType<typeof indexRoster>;

export function indexRoster({ members, services, sites = [] }: Roster) {
  const siteOf = new Map(sites.flatMap((site) => site.gateway_ids.map((id) => [id, site])));
  const links = new Set(services.flatMap(({ id, is_site_service }) => (is_site_service ? id : [])));
  const things = new Map([...members, ...services].map((one) => [one.id, one]));
  const plans = new Map(services.map((one) => [one.id, one.plans]));
  const holdersIn = (all: readonly Thing[]) =>
    Map.groupBy(
      all.flatMap((one) =>
        (one.names ?? [one]).map(({ name, from, until }) => ({ id: one.id, name, from, until })),
      ),
      ({ name }) => name,
    );
  const holders = { peer: holdersIn(members), service: holdersIn(services) };

  let byEnd: Map<string, { readonly service: Thing; readonly index: number }[]> | undefined;
  function servicesAt() {
    byEnd ??= Map.groupBy(
      services.flatMap((service, index) =>
        [...new Set(service.plans.flatMap(({ entry, exits }) => [entry, ...exits]))].map((end) => ({
          end,
          service,
          index,
        })),
      ),
      ({ end }) => end,
    );
    return byEnd;
  }

  function planOf(id: string | null, when: When): Plan | undefined {
    const all = plans.get(id ?? '');
    return all?.length === 1
      ? all[0]
      : (all?.findLast((plan) => plan.from === null || timeOf(plan) <= timeOf(when)) ?? all?.[0]);
  }
  /** By member: the last answer, and the times between which it holds. A hub that has lost every site is asked once for each. */
  const partners = new Map<
    string,
    { readonly ids: ReadonlySet<string>; readonly from: number; readonly until: number }
  >();
  /** The members at the other ends of a member's services. */
  function partnersOf(id: string, when: When): ReadonlySet<string> {
    const [ms, known] = [timeOf(when), partners.get(id)];
    if (known && known.from <= ms && ms < known.until) return known.ids;
    const ids = new Set<string>();
    let [from, until] = [Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY];
    function holdsNow(span: Span): boolean {
      for (const edge of [startOf(span), endOf(span)])
        if (edge <= ms) from = Math.max(from, edge);
        else until = Math.min(until, edge);
      return holds(span, when);
    }
    for (const { service } of servicesAt().get(id) ?? []) {
      for (const plan of plans.get(service.id) ?? []) holdsNow({ from: plan.from, until: null });
      const { entry = '', exits = [] } = (holdsNow(service) && planOf(service.id, when)) || {};
      for (const one of entry === id ? exits : exits.includes(id) ? [entry] : [])
        if (holdsNow(things.get(one) ?? NEVER)) ids.add(one);
    }
    partners.set(id, { ids, from, until });
    return ids;
  }
  /** The other gateway of a member's site. */
  const partnerOf = (id: string, when: When): string | undefined =>
    siteOf.get(id)?.gateway_ids.find((one) => one !== id && holds(things.get(one) ?? NEVER, when));
  /** A member in a sentence: the only gateway of a site goes by the name of that site. */
  function placeOf(id: string, when: When): string {
    const [site, name = id] = [siteOf.get(id), things.get(id)?.name];
    return site && partnerOf(id, when) ? `gateway ${name} of site ${site.name}` : (site?.name ?? name);
  }
  return {
    siteOf: (id: string | undefined) => siteOf.get(id ?? ''),
    partnerOf,
    isSiteService: (id: string | null): boolean => links.has(id ?? ''),
    /** The ends of a lost link. A pair goes by its site's name, unless only its standby gateway has lost the link. */
    sidesOf(ids: readonly string[], when: When, isWhole: boolean): readonly string[] {
      const sideOf = (id: string): string => {
        const site = siteOf.get(id);
        const isActive = site?.holders.some((one) => one.id === id && holds(one, when));
        const partner = partnerOf(id, when) ?? '';
        return site && (isWhole || isActive || ids.includes(partner)) ? site.name : placeOf(id, when);
      };
      return [...new Set(ids.map(sideOf))];
    },
    placeOf,
    has: (id: string | null): boolean => things.has(id ?? ''),
    nameOf: (id: string, otherwise = id): string => things.get(id)?.name ?? otherwise,
    /** The holder of the name at that time. A host may learn of a rename late, so the nearest holder counts too. */
    idOf(kind: keyof typeof holders, name: string, when: When): string | undefined {
      const all = holders[kind].get(name) ?? [];
      const moment = { from: when.from, until: when.from };
      const [nearest] = all.toSorted((a, b) => distance(a, moment) - distance(b, moment));
      return (all.findLast((one) => holds(one, when)) ?? nearest)?.id;
    },
    /**
     * The same for a name that a host has looked up just now. A former member keeps its last name, which its successor or a renamed
     * member may have too. Of two that existed at that time, the present one has answered.
     */
    idOfPresent(kind: keyof typeof holders, name: string, when: When): string | undefined {
      const all = (kind === 'peer' ? members : services).filter((one) => one.name === name);
      const then = all.filter((one) => holds(one, when));
      const present = then.find(({ until }) => until === null);
      return (present ?? then[0] ?? all.at(-1) ?? holders[kind].get(name)?.at(-1))?.id;
    },
    planOf,
    endsOf(id: string | null, when: When): readonly string[] {
      const plan = planOf(id, when);
      return plan ? [plan.entry, ...plan.exits] : [];
    },
    /** The plans of the services that have ever had one of these members as an end, in the roster's order. */
    plansAt(ends: readonly string[], when: When) {
      const own = ends.flatMap((id) => servicesAt().get(id) ?? []).sort((a, b) => a.index - b.index);
      return [...new Set(own.map(({ service }) => service))].flatMap((one) => {
        const plan = holds(one, when) && planOf(one.id, when);
        return plan ? { id: one.id, ...plan } : [];
      });
    },
    partnersOf,
    membersAt: (when: When): readonly string[] => members.flatMap((one) => (holds(one, when) ? one.id : [])),
    /** A fault that had ended before a service or a member existed explains nothing about it. */
    isNewerThan: (id: string | null, fault: Span): boolean =>
      startOf(things.get(id ?? '') ?? NEVER) > endOf(fault),
    /** `slackMs`: the peer may also have left so much later. */
    hasLeft(id: string, when: When, slackMs = 0): boolean {
      const member = things.get(id);
      return member !== undefined && endOf(member) <= timeOf(when) + slackMs;
    },
  };
}
