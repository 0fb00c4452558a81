/** Derives the fate of the traffic, and its causes, from a plan and the effects of a schedule. Pure, and written from the manual. */
import type { Fate, Plan, Plane, Service, Site, Workload } from './contract.ts';
import { type Effect, type Had, hadIn } from './effects.ts';
import * as manual from './manual.ts';
import {
  activeLinesOf,
  carriersOf,
  endsOf,
  type Hop,
  HUB,
  hasStandby,
  linesOf,
  servicesOf,
  sitesOf,
  waysOf,
} from './plan.ts';
import { pairOf } from './second-path-model.ts';
import { sitesModelOf } from './site-model.ts';
import {
  after,
  any,
  common,
  every,
  FOREVER,
  first,
  instant,
  maybe,
  moved,
  not,
  noticed,
  outside,
  plus,
  type Spans,
  since,
  type Truth,
  through,
  touches,
  union,
  without,
} from './spans.ts';

export const PLANES: readonly Plane[] = ['tcp', 'udp'];

/** The times at which each fate is right. */
type Fates = Readonly<Record<Exclude<Fate, 'mixed'>, Spans>>;

/** The model is asked the same many times. */
function memo<A extends readonly (string | { name: string })[], R>(derive: (...args: A) => R) {
  const known = new Map<string, R>();
  return (...args: A): R => {
    const key = args.map((one) => (typeof one === 'string' ? one : one.name)).join();
    if (!known.has(key)) known.set(key, derive(...args));
    return known.get(key) as R;
  };
}

/** Prolongs each outage by the delay before the entry trusts the exit again. */
function heldDown(outages: Spans): Spans {
  const { min, max, relapse } = manual.HOLD_DOWN;
  let [delay, backAt] = [min, -FOREVER];
  return union(
    outages.map(({ from, until }) => {
      delay = from - backAt < relapse * delay ? Math.min(max, 2 * delay) : min;
      backAt = until + delay + manual.REVIEW;
      return { from, until: backAt };
    }),
  );
}

function hostsOf(plan: Plan, had: Had) {
  /** No agent runs, or it has no rules yet. */
  const absent = memo((site: Site) =>
    had(`stopped ${site}`, `killed ${site}`, `restarted ${site}`, `rebuilt ${site}`),
  );
  const down = memo((site: Site) => any(absent(site), had(`frozen ${site}`)));
  const cut = (line: string) => any(had(`cut ${line}`), maybe(had(`lossy ${line}`).may));
  const offline = memo((site: Site) => {
    const lines = linesOf(plan, site);
    const all = any(every(...lines.map(cut)), maybe(had(`misled ${site}`).may));
    const active = every(...lines.filter((line) => !plan.standby.includes(line)).map(cut));
    return any(all, maybe(common(plus(all.may, manual.GOSSIP), active.may)));
  });
  /** Nothing passes directly between the two hosts. */
  const severed = memo((host: Site, peer: Site) =>
    any(offline(host), offline(peer), had(`parted ${pairOf(host, peer)}`)),
  );
  /** Nothing passes directly between the two agents. */
  const apart = memo((host: Site, peer: Site) => any(down(peer), severed(host, peer)));
  /** Traffic moves to another path or port. */
  const switching = memo((site: Site) => {
    const changes = [
      ...linesOf(plan, site).flatMap((line) => [`cut ${line}`, `worn ${line}`, `partial ${line}`] as const),
      ...([`no UDP ${site}`, `no carrier port ${site}`, `forgotten ${site}`, `tampered ${site}`] as const),
    ].map((name) => had(name));
    const edges = changes.flatMap(({ may, must }) => without(may, must));
    const lossy = had(...linesOf(plan, site).map((line) => `lossy ${line}` as const));
    return plus(union(edges, lossy.may, had(`redeclared ${site}`).may), manual.PATH_SWITCH);
  });
  /** behavior.md: if both data ports close, the engines hear nothing until they have moved to the API's port. */
  const muted = memo((site: Site) =>
    first(common(had(`no UDP ${site}`).may, had(`no carrier port ${site}`).may), manual.PATH_SWITCH),
  );
  /** A restored host still asks its peers for lost events. behavior.md: its guard stays unchanged meanwhile. */
  const catchingUp = memo((host: Site) => {
    const waiting = union(...plan.sites.map((peer) => plus(apart(host, peer).may, manual.GOSSIP)));
    return plus(through(had(`rebuilt ${host}`).may, waiting), manual.RESTORE_HOLD);
  });
  return { catchingUp, absent, down, cut, offline, severed, apart, switching, muted };
}

export type Model = ReturnType<typeof modelOf>;

export function modelOf(plan: Plan, effects: readonly Effect[]) {
  const had = hadIn(effects);
  const hosts = hostsOf(plan, had);
  const { absent, down, offline, severed, apart, switching } = hosts;
  const sites = sitesModelOf(
    plan,
    effects,
    (branch) => any(offline(branch), offline(HUB), had(`stopped ${branch}`, `killed ${branch}`)).must,
  );

  /** One of the two hosts has no service with the other, so they keep no link. */
  const unpaired = memo((a: Site, b: Site) => {
    const shared = servicesOf(plan).flatMap((service) =>
      service.exits
        .filter((exit) => pairOf(service.entry, exit) === pairOf(a, b))
        .map((exit) => ({ service, exit })),
    );
    const at = (host: Site) =>
      every(...shared.map(({ service, exit }) => sites.unlisted(host, service, exit)));
    return shared.length === 0 ? [] : any(at(a), at(b)).may;
  });
  /** The entry may lack a link to the exit. */
  const broken = memo((entry: Site, exit: Site) =>
    plus(union(apart(entry, exit).may, down(entry).may, unpaired(entry, exit)), manual.RECONNECT),
  );
  /** The time without a link begins earlier if the outage interrupts a switch of the path. */
  const sinceSwitch = (entry: Site, exit: Site, outages: Spans) =>
    since(outages, union(switching(entry), switching(exit)));
  /** The entry takes the exit for dead. It knows no outage while it is down, and a frozen one keeps its opinion. */
  const out = memo((entry: Site, exit: Site, plane: Plane | 'answer'): Truth => {
    const frozenInSwitch = had(`frozen ${entry}`).may.filter(({ from }) =>
      touches(union(switching(entry), switching(exit)), instant(from)),
    );
    const silent = without(
      plus(
        union(apart(entry, exit).may, absent(entry).may, frozenInSwitch, unpaired(entry, exit)),
        manual.RECONNECT,
      ),
      absent(entry).must,
    );
    const found = through(
      common(silent, after(sinceSwitch(entry, exit, silent), manual.MIN_OUTAGE)),
      plus(had(`frozen ${entry}`).may, manual.RECONNECT),
    );
    return {
      must: after(without(apart(entry, exit).must, down(entry).may, unpaired(entry, exit)), manual.DETECTION),
      may: plane === 'tcp' ? heldDown(found) : plus(found, manual.REVIEW),
    };
  });

  const rejects = memo(({ name, entry, policy }: Service): Truth => {
    const set = policy === 'reject' ? not(had(`flipped ${name}`)) : had(`flipped ${name}`);
    const unsure = had(`rebuilt ${entry}`).may;
    return { must: without(set.must, unsure), may: union(set.may, unsure) };
  });

  /** failover.md: the service has `--no-standby`, and no active line leads to the exit. */
  const starved = memo(({ name, entry }: Service, exit: Site): Truth => {
    const metered = [entry, exit].filter((site) => hasStandby(plan, site));
    const noActive = metered.map((site) => every(...activeLinesOf(plan, site).map(hosts.cut)));
    return every(had(`no standby ${name}`), any(...noActive));
  });

  /** The entry skips the exit for that reason. After any outage or switch, the standby may reply before the active line. */
  const offStandby = memo((service: Service, exit: Site): Truth => {
    const { name, entry } = service;
    if (![entry, exit].some((site) => hasStandby(plan, site))) return maybe();
    const { must, may } = starved(service, exit);
    const unsettled = union(broken(entry, exit), switching(entry), switching(exit));
    const possible = common(had(`no standby ${name}`).may, union(plus(may, manual.RECONNECT), unsettled));
    const undeclared = had(`redeclared ${entry}`, `redeclared ${exit}`).may;
    return {
      must: after(without(must, broken(entry, exit), undeclared), manual.DETECTION),
      may: plus(through(possible, had(`frozen ${entry}`).may), 2 * manual.REVIEW),
    };
  });
  const unusable = (service: Service, exit: Site, plane: Plane): Truth =>
    any(out(service.entry, exit, plane), offStandby(service, exit));
  /** The entry has no such service, or not this exit. */
  const unlisted = (service: Service, exit?: Site) => sites.unlisted(service.entry, service, exit);

  /** sites.md: the entry avoids an exit at the first doubt, if the service has another one that is beyond doubt. */
  const avoided = memo((service: Service, exit: Site): Truth => {
    if (plan.layout === undefined) return maybe();
    const { entry, exits } = service;
    const { leaves, returns } = manual.SECOND_PATH;
    const doubted = (one: Site): Truth => {
      const silent = union(broken(entry, one), switching(entry), switching(one));
      return {
        must: after(without(apart(entry, one).must, down(entry).may), leaves),
        may: union(
          plus(through(silent, had(`frozen ${entry}`).may), returns - manual.RECONNECT + manual.REVIEW),
          plus(out(entry, one, 'tcp').may, manual.FALLBACK_HOLD_DOWN + manual.REVIEW),
        ),
      };
    };
    const others = exits.filter((one) => one !== exit);
    return every(doubted(exit), any(...others.map((one) => not(any(doubted(one), unlisted(service, one))))));
  });

  /** With `reject` there is no bypass, so the service is carried as soon as its target answers. */
  const exitsDown = memo((service: Service, plane: Plane): Truth => {
    const { entry, exits } = service;
    const { must, may } = every(
      not(unlisted(service)),
      ...exits.map((exit) =>
        any(out(entry, exit, plane), noticed(unlisted(service, exit), manual.REVIEW, manual.REVIEW)),
      ),
    );
    const answers = outside(out(entry, exits[0] as Site, 'answer').may);
    return { must, may: without(may, common(rejects(service).must, answers)) };
  });
  /** No exit is usable, and one of them only because the service avoids the standby. */
  const standbyOnly = memo(
    (service: Service): Truth =>
      every(
        ...service.exits.map((exit) => unusable(service, exit, 'tcp')),
        any(...service.exits.map((exit) => offStandby(service, exit))),
      ),
  );
  const noExit = memo((service: Service, plane: Plane) =>
    any(exitsDown(service, plane), standbyOnly(service)),
  );

  /** The entry sends new traffic to this exit. The tunnel follows the choice of TCP. */
  const uses = memo((service: Service, exit: Site): Truth => {
    const { entry, exits } = service;
    const skipped = exits.slice(0, exits.indexOf(exit)).map((one) => {
      const { must, may } = unusable(service, one, 'tcp');
      const held = { must, may: plus(may, manual.FALLBACK_HOLD_DOWN + manual.REVIEW) };
      return any(held, avoided(service, one));
    });
    const { must, may } = unusable(service, exit, 'tcp');
    const held = { must, may: plus(may, manual.FALLBACK_HOLD_DOWN) };
    return every(not(any(absent(entry), held, avoided(service, exit), unlisted(service, exit))), ...skipped);
  });

  const tampered = (site: Site) => plus(through(had(`tampered ${site}`).may, down(site).may), manual.REPAIR);

  /** The act that destroys the host is under way. */
  const wiping = (site: Site) => {
    const { may, must } = had(`killed ${site}`);
    return common(had(`rebuilt ${site}`).may, without(may, through(must, may)));
  };

  /** The service may carry traffic to this exit. */
  const carriesTo = memo((service: Service, exit: Site) =>
    without(
      uses(service, exit).may,
      apart(service.entry, exit).must,
      starved(service, exit).must,
      down(service.entry).must,
      had(`unrouted ${service.name}`, `overlapped ${service.name}`).must,
    ),
  );

  const fatesOfService = memo((service: Service, plane: Plane): Fates => {
    const { name, entry, exits } = service;
    const unrouted = had(`unrouted ${name}`, `overlapped ${name}`);
    const lapse = any(absent(entry), noExit(service, plane));
    const overExits = (of: (exit: Site) => Spans) =>
      union(...exits.map((exit) => common(uses(service, exit).may, of(exit))));
    // reject.md: the destination of a route with `reject` stays protected without that route.
    const deleted = had(`unrouted ${name}`).may;
    const direct = union(
      had(`overlapped ${name}`).may,
      without(union(lapse.may, tampered(entry), deleted), rejects(service).must),
      had(`rebuilt ${entry}`).may,
      // A wiped exit has no guard, and forwards the last replies of its servers.
      plane === 'udp' ? union(...exits.map((exit) => wiping(exit))) : [],
    );
    const filtered = plane === 'tcp' ? had(`filtered ${entry}`) : maybe();
    // A direct packet is seen only if its line takes it.
    const deadEnds = endsOf(service).flatMap((site) =>
      linesOf(plan, site).map((line) => hosts.cut(line).may),
    );
    return {
      carried: union(...exits.map((exit) => carriesTo(service, exit))),
      direct,
      blocked: union(
        without(common(lapse.may, rejects(service).may), unrouted.must),
        common(deleted, rejects(service).may),
        without(
          overExits((exit) =>
            union(broken(entry, exit), switching(entry), switching(exit), offStandby(service, exit).may),
          ),
          unrouted.must,
        ),
        common(direct, union(...deadEnds)),
        without(had(`changing ${name}`).may, outside(through(unrouted.may, had(`changing ${name}`).may))),
        had(`frozen ${entry}`).may,
        filtered.may,
      ),
    };
  });

  /** The service is the one that takes the workload at its entry. */
  const takes = memo((workload: Workload, service: Service): Truth => {
    const rivals = carriersOf(workload).filter(({ entry }) => entry === service.entry);
    const before = rivals.slice(
      0,
      rivals.findIndex(({ name }) => name === service.name),
    );
    return every(not(unlisted(service)), ...before.map((one) => unlisted(one)));
  });

  /** The entry decides whether the traffic has a route, and the exit whether it is accepted. */
  function lapsesOfHop(workload: Workload, service: Service, plane: Plane): Omit<Fates, 'carried'> {
    const { direct, blocked } = fatesOfService(service, plane);
    const unrouted = sites.lacks(service.entry, workload.toVlan);
    const refused = service.exits.map((exit) =>
      common(uses(service, exit).may, sites.refuses({ service, exit }, workload).may),
    );
    const former = sites.blocks(service.entry, workload.toVlan);
    // behavior.md: an exit that keeps its clients' addresses blocks other protocols to them, also while the reverse service is bypassed.
    const reverse =
      plan.vlans && plane === 'udp'
        ? servicesOf(plan).filter(({ exits }) => exits.includes(service.entry))
        : [];
    return {
      direct: union(direct, without(unrouted.may, former.must)),
      blocked: union(
        common(direct, union(...reverse.map((one) => rejects(one).may))),
        former.may,
        without(union(blocked, ...refused), unrouted.must),
        common(unrouted.may, hosts.catchingUp(service.entry)),
      ),
    };
  }

  /** The times at which the traffic may get to the end of these hops. */
  const along = (workload: Workload, way: readonly Hop[]): Spans =>
    common(
      ...way.map((hop) =>
        without(
          common(takes(workload, hop.service).may, carriesTo(hop.service, hop.exit)),
          sites.lacks(hop.service.entry, workload.toVlan).must,
          sites.refuses(hop, workload).must,
        ),
      ),
    );

  /** A hub's service gets only the traffic that the service before it has carried. */
  const reaches = memo((workload: Workload, service: Service): Spans => {
    const before = [[], ...waysOf(workload)].filter(
      (way) => (way.at(-1)?.exit ?? workload.services[0].entry) === service.entry,
    );
    return common(takes(workload, service).may, union(...before.map((way) => along(workload, way))));
  });

  const wholeWays = (workload: Workload) =>
    waysOf(workload).filter((way) => workload.servers.includes((way.at(-1) as Hop).exit));

  /** The traffic may be carried on a way without this service. */
  const bypasses = memo((workload: Workload, service: Service): Spans => {
    const others = wholeWays(workload).filter((way) => way.every((hop) => hop.service.name !== service.name));
    return union(...others.map((way) => along(workload, way)));
  });

  const fates = memo((workload: Workload, plane: Plane): Fates => {
    const lapses = (fate: 'direct' | 'blocked') =>
      carriersOf(workload).map((one) =>
        common(reaches(workload, one), lapsesOfHop(workload, one, plane)[fate]),
      );
    return {
      carried: union(...wholeWays(workload).map((way) => along(workload, way))),
      direct: union(...lapses('direct')),
      blocked: union(...lapses('blocked')),
    };
  });

  /** An open connection stays with its exit, so a fault of any exit can make it wait. */
  const waits = memo((workload: Workload) => {
    const services = carriersOf(workload);
    return union(
      ...services.flatMap(({ entry, exits }) =>
        exits.flatMap((exit) => [broken(entry, exit), switching(entry), switching(exit)]),
      ),
      ...services.flatMap((one) => one.exits.map((exit) => offStandby(one, exit).may)),
      // TCP's own backoff doubles a pause between the client and the entry.
      ...services.map(({ entry }) =>
        had(`filtered ${entry}`, `restarted ${entry}`, `frozen ${entry}`).may.map(({ from, until }) => ({
          from,
          until: 2 * until - from + manual.RECONNECT,
        })),
      ),
    );
  });

  /** failover.md and behavior.md: the end of an agent resets its connections. Its peer learns of that at once, or else from the next agent. */
  const resets = memo((workload: Workload) =>
    union(
      ...carriersOf(workload).flatMap((service) =>
        service.exits.flatMap((exit) => {
          const { entry, exits } = service;
          const ended = (site: Site) => had(`stopped ${site}`, `killed ${site}`).may;
          const unheard = union(severed(entry, exit).may, switching(entry), switching(exit));
          const isRelayed = carriersOf(workload).length > 1;
          const isDialed = !plan.behindNat.includes(exit) && !isRelayed;
          const told = (site: Site) => first(ended(site), manual.DETECTION);
          const late = isDialed ? common(ended(exit), union(unheard, down(entry).may)) : ended(exit);
          return [
            told(entry),
            // The wizard starts an agent on the new host, and the test replaces that one.
            had(`replaced ${entry}`, `replaced ${exit}`).may,
            told(exit),
            // services.md: so does the deletion of a service, as with a link or a standby hub.
            without(
              unlisted(service, exit).may,
              through(unlisted(service, exit).must, unlisted(service, exit).may),
            ),
            through(union(late, isRelayed ? ended(entry) : []), broken(entry, exit)),
            after(
              sinceSwitch(entry, exit, union(broken(entry, exit), offStandby(service, exit).may)),
              exits.length > 1 ? manual.ORPHANED : manual.RESUME,
            ),
          ];
        }),
      ),
    ),
  );

  /** The host's log says nothing reliable about these times. */
  const unrecorded = memo((site: Site) =>
    union(
      moved(had(`lost ${site}`, `disk full ${site}`).may, -manual.ALIVE_MARK, manual.ALIVE_MARK),
      had(`rebuilt ${site}`).may,
    ),
  );

  /** The history may call these times unknown, because it dates the end of a killed agent early. */
  const crashed = memo((site: Site) =>
    union(
      moved(had(`killed ${site}`).may, -manual.ALIVE_MARK, 0),
      moved(common(had(`killed ${site}`).may, had(`rebooted ${site}`).may), -manual.DISK_MARK, 0),
    ),
  );

  /** A starting agent answers before it has read its networks. */
  const withRules = (site: Site, { must, may }: Truth): Truth => ({
    must: without(must, without(absent(site).may, absent(site).must)),
    may,
  });

  /** By the cause of a verdict or a period at the entry (behavior.md). */
  const causes = memo((service: Service): Readonly<Record<string, Truth>> => {
    const { name, entry, exits } = service;
    const killed = had(`killed ${entry}`);
    const stopped = had(`stopped ${entry}`, `restarted ${entry}`);
    const replaced = maybe(...endsOf(service).map((site) => had(`replaced ${site}`).may));
    const frozen = had(`frozen ${entry}`);
    const lasting = (spans: Spans) => spans.filter(({ from, until }) => until - from >= manual.MIN_PAUSE);
    return {
      agent_paused: {
        must: lasting(frozen.must),
        may: lasting(moved(frozen.may, -manual.REVIEW, manual.REVIEW)),
      },
      no_service: unlisted(service),
      exit_down: exitsDown(service, 'tcp'),
      standby_only: standbyOnly(service),
      tunnel_blocked: maybe(exitsDown(service, 'udp').may),
      agent_stopped: stopped,
      agent_crashed: {
        must: killed.must,
        may: moved(crashed(entry), -manual.REVIEW, 0),
      },
      agent_starting: maybe(without(absent(entry).may, absent(entry).must)),
      log_restored: maybe(unrecorded(entry)),
      log_stalled: maybe(unrecorded(entry)),
      exit_removed: replaced,
      entry_removed: replaced,
      no_route: maybe(had(`unrouted ${name}`, `rebuilt ${entry}`).may, sites.shrunk(service).may),
      local_network: withRules(entry, had(`overlapped ${name}`)),
      ...Object.fromEntries(exits.slice(1).map((exit) => [`fallback ${exit}`, uses(service, exit)])),
    };
  });

  /** Packets may be readable while a service has no route or no guard. */
  const guarded = (workload: Workload): Spans =>
    without(
      common(...carriersOf(workload).map((one) => rejects(one).must)),
      ...carriersOf(workload).map(
        ({ name }) => had(`unrouted ${name}`, `overlapped ${name}`, `changing ${name}`).may,
      ),
      without(
        sites.lacks(workload.services[0].entry, workload.toVlan).may,
        sites.blocks(workload.services[0].entry, workload.toVlan).must,
      ),
      ...sitesOf(workload).map((site) => had(`rebuilt ${site}`).may),
    );

  return {
    ...hosts,
    ...{ plan, sites, had, broken, out, rejects, offStandby, exitsDown, standbyOnly, noExit, uses, tampered },
    ...{ unlisted, unpaired, takes, along, reaches, bypasses },
    ...{ fates, fatesOfService, waits, resets, unrecorded, crashed, causes, guarded, withRules },
  };
}
