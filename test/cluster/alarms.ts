/** Derives the alarms that each host must and may raise. An alarm without a row is always false. Pure, and written from the manual. */
import type { Line, Service, Site } from './contract.ts';
import * as manual from './manual.ts';
import { type Model, PLANES } from './model.ts';
import {
  areLinked,
  carriersOf,
  deviceOf,
  endsOf,
  HUB,
  linesOf,
  multihomed,
  onwardOf,
  partnersOf,
  servicesOf,
  sitesOf,
  workloadsOf,
} from './plan.ts';
import { pairOf } from './second-path-model.ts';
import {
  ALWAYS,
  after,
  any,
  common,
  every,
  maybe,
  moved,
  not,
  noticed,
  plus,
  type Spans,
  since,
  type Truth,
  through,
  touches,
  union,
  without,
} from './spans.ts';
import { CLOCK_STEP_MS } from './steps.ts';

/** By `CODE SUBJECT` of a condition, or `TYPE SUBJECT` of an event. A key without a subject stands for all subjects. */
export type Alarms = Readonly<Record<string, Truth>>;

/** The witness's own direct connections end within this time. */
const DIRECT_CONNECTION_MS = 30_000;

const offHub = ({ had }: Model, site: Site) => had(`clock far off ${site}`);
const closedPorts = ({ had }: Model, ...sites: Site[]) =>
  had(...sites.flatMap((site) => [`no UDP ${site}`, `no carrier port ${site}`] as const)).may;

/** one-way.md: an exit drops the packets from a network that the client's site lacks. */
function foreignAt(model: Model, service: Service, host: Site): Truth {
  const { direct, blocked } = model.fatesOfService(service, 'udp');
  const arriving = (host === service.entry ? [] : workloadsOf(model.plan, service.name)).map((workload) => {
    const { fromVlan, services } = workload;
    // sites.md: the clients of a network that an operator has removed raise no alarm.
    const lacks = every(model.sites.lacks(host, fromVlan), not(model.sites.blocks(host, fromVlan)));
    // A tunnel's packet names no service, so a hub may count it for any that leads there from the same entry.
    if (services[0].entry === service.entry && workload.detours?.length && !workload.servers.includes(host))
      return maybe(lacks.may);
    const isUsed = service.exits.length > 1 ? [model.uses(service, host)] : [];
    if (services[0].entry === service.entry)
      return every(lacks, not(maybe(direct, blocked)), model.takes(workload, service), ...isUsed);
    // A hub passes on only the sources that it knows.
    return maybe(without(lacks.may, model.sites.lacks(service.entry, fromVlan).must));
  });
  return any(...arriving);
}

/** behavior.md, "Counted traffic": by outcome, the times at which an end of the service may count such traffic. */
export function countsOf(model: Model, service: Service, host: Site): Readonly<Record<string, Spans>> {
  const { plan, had, tampered } = model;
  const workloads = workloadsOf(plan, service.name);
  const direct = (one: Service) => union(...PLANES.map((plane) => model.fatesOfService(one, plane).direct));
  const reverse = servicesOf(plan).filter(({ entry }) => service.exits.includes(entry));
  const onward = onwardOf(plan, service.name);
  const waits = union(...workloads.map((one) => model.waits(one)));
  const starting = without(model.absent(host).may, model.absent(host).must);
  // A client gives up while its connection waits, and the other end learns of it when the link is back.
  // The loss of one line among several is too short for that.
  const rough = workloads
    .flatMap(sitesOf)
    .flatMap((site) => [
      ...[model.down(site).may, model.offline(site).may, closedPorts(model, site)],
      had(...plan.sites.map((other) => `parted ${pairOf(site, other)}` as const)).may,
      had(`filtered ${site}`, `forgotten ${site}`, `tampered ${site}`, `redeclared ${site}`).may,
      ...linesOf(plan, site).map((line) => had(`lossy ${line}`, `worn ${line}`).may),
    ]);
  const paused = workloads
    .flatMap(({ services }) => services)
    .flatMap((one) => one.exits.map((exit) => model.offStandby(one, exit).may));
  const long = waits.filter((span) => touches(union(...rough, ...paused), span));
  // An exit that learns first of a deleted route refuses the entry's next connections.
  const { may, must } = had(`unrouted ${service.name}`);
  const refused = without(may, through(must, may));
  const foreign = foreignAt(model, service, host).may;
  // reject.md: a hub keeps the decrypted packets of a service with `reject` off its uplinks, even if its own service is bypassed.
  const feeding = workloads.flatMap(carriersOf).filter(({ exits }) => exits.includes(service.entry));
  const kept =
    host === service.entry
      ? common(direct(service), union(...feeding.map((one) => model.rejects(one).may)))
      : [];
  const failed = union(
    ...workloads.map((one) => model.resets(one)),
    long,
    refused,
    ...onward.map((one) => model.noExit(one, 'tcp').may),
  );
  // A count dates from the reading before it, and a frozen agent takes none.
  const ends = (spans: Spans) =>
    moved(since(spans, had(`frozen ${host}`).may), -manual.READING, manual.COUNT_END + manual.READING);
  return {
    failed: ends(failed),
    // A starting entry counts the calls that pass before it has the rules of the tunnel.
    unencrypted: ends(
      union(through(tampered(host), waits), host === service.entry ? common(starting, direct(service)) : []),
    ),
    dropped: ends(
      through(
        union(tampered(host), foreign, kept, plus(had(`filtered ${host}`).may, manual.RECONNECT)),
        waits,
      ),
    ),
    lingering: ends(plus(direct(service), DIRECT_CONNECTION_MS)),
    far_side: ends(plus(union(direct(service), ...reverse.map(direct)), DIRECT_CONNECTION_MS)),
  };
}

function ofService(model: Model, host: Site, service: Service): Alarms {
  const { name, entry, exits } = service;
  const { had, noExit, rejects, uses, out } = model;
  const unrouted = had(`unrouted ${name}`);
  const lagging = plus(through(unrouted.may, model.apart(host, HUB).may), manual.GOSSIP);
  const everywhere = {
    [`service-without-route ${name}`]: {
      must: host === entry ? unrouted.must : [],
      may: union(host === entry ? unrouted.may : lagging, had(`rebuilt ${host}`).may),
    },
    // A host that catches up may know a service before the client networks of its entry.
    [`service-source-not-kept ${name}`]: maybe(had(`rebuilt ${host}`).may),
    [`service-without-peer ${name}`]: maybe(...endsOf(service).map((site) => had(`replaced ${site}`).may)),
  };
  if (!endsOf(service).includes(host)) return everywhere;
  const counts = countsOf(model, service, host);
  const beyond = onwardOf(model.plan, name);
  const farFault = union(
    ...beyond.flatMap((one) =>
      PLANES.flatMap((plane) => [noExit(one, plane).may, model.down(one.entry).may]),
    ),
    beyond.length > 0 ? (counts['failed'] ?? []) : [],
  );
  // conditions.md: a gateway warns of its own site's missing network once the clients in it try to reach another site.
  const undeclared = (host === entry ? workloadsOf(model.plan, name) : []).map(({ fromVlan }) =>
    fromVlan === host ? model.sites.lacks(host, host).may : [],
  );
  // An exit warns of a client whose connections have failed lately, even if its network left the site only afterwards.
  const failedBefore = (host === entry ? [] : workloadsOf(model.plan, name)).map(({ fromVlan }) =>
    common(model.sites.lacks(host, fromVlan).may, counts['failed'] ?? []),
  );
  const atEnds = {
    ...everywhere,
    ...Object.fromEntries(
      Object.entries(counts).map(([outcome, may]) => [
        `traffic-${outcome.replace('_', '-')} ${name}`,
        maybe(may),
      ]),
    ),
    [`site-network-missing ${name}`]: any(
      noticed(foreignAt(model, service, host), manual.DETECTION, 0),
      maybe(...undeclared, ...failedBefore),
    ),
    [`service-dials-fail ${name}`]: maybe(farFault),
    [`service-dials-time-out ${name}`]: maybe(farFault),
    [`service-hub-fault ${name}`]: maybe(farFault),
  };
  if (host !== entry) return atEnds;
  const [target, ...fallbacks] = exits as [Site, ...Site[]];
  const avoided = any(...exits.map((exit) => model.offStandby(service, exit)));
  const stopped = any(model.exitsDown(service, 'tcp'), model.causes(service)['exit_removed'] as Truth);
  const standbyDown = any(
    ...fallbacks.map((exit) => every(out(entry, exit, 'tcp'), not(model.unlisted(service, exit)))),
  );
  return {
    ...atEnds,
    [`service-network-local ${name}`]: model.withRules(entry, had(`overlapped ${name}`)),
    [`service-takes-uplink ${name}`]: model.withRules(entry, had(`clashing ${name}`)),
    [`service-direct ${name}`]: every(stopped, not(rejects(service))),
    [`service-cut-off ${name}`]: every(stopped, rejects(service)),
    // A link whose traffic takes the hub is only a note.
    ...(service.needs !== 'link' && {
      [`service-on-fallback ${name}`]: any(...fallbacks.map((exit) => uses(service, exit))),
    }),
    [`service-standby-down ${name}`]: {
      must: common(standbyDown.must, uses(service, target).must),
      may: standbyDown.may,
    },
    [`tunnel-one-way ${name}`]: maybe(model.exitsDown(service, 'udp').may),
    [`service-avoids-standby ${name}`]: {
      must: model.standbyOnly(service).must,
      may: plus(avoided.may, fallbacks.length > 0 ? manual.FALLBACK_HOLD_DOWN + manual.REVIEW : 0),
    },
  };
}

function ofPeer(model: Model, host: Site, peer: Site): Alarms {
  const { plan, had, down, offline, switching } = model;
  const silent = every(any(down(peer), offline(host), offline(peer)), not(down(host)));
  // A host that starts greets the peers that it can dial. Others find it with their next try.
  const retry = partnersOf(plan, host).includes(peer)
    ? manual.PARTNER_RETRY + manual.RECONNECT
    : manual.GOSSIP;
  const foundWithin = (other: Site) => (plan.behindNat.includes(other) ? retry : manual.RECONNECT);
  const lines = union(model.severed(host, peer).may, had(`frozen ${host}`, `frozen ${peer}`).may);
  const away = union(
    plus(through(lines, union(down(host).may, down(peer).may)), manual.GOSSIP),
    plus(down(peer).may, foundWithin(host)),
    plus(down(host).may, foundWithin(peer)),
  );
  const ports = plus(through(closedPorts(model, host, peer), away), manual.PORT_RETRY);
  // A stopping agent tells the peers with which it is in touch.
  const unheard = union(plus(union(lines, down(host).may), manual.GOSSIP), switching(host), switching(peer));
  const announced = had(`stopped ${peer}`).must.filter((span) => !touches(unheard, span));
  const hurt = union(away, ports, switching(host), switching(peer));
  const faultyLines = [host, peer].flatMap((site) =>
    linesOf(plan, site).map((line) => troubled(model, line)),
  );
  const [off, farOff] = [
    had(`clock off ${host}`, `clock off ${peer}`),
    any(offHub(model, host), offHub(model, peer)),
  ];
  const skewed = (truth: Truth, others: Truth): Truth => ({
    must: after(without(truth.must, away, others.may), manual.GOSSIP),
    may: plus(through(truth.may, away), manual.GOSSIP),
  });
  const onlyPeer = (size: 'clock off' | 'clock far off') =>
    every(had(`${size} ${peer}`), not(had(`clock off ${host}`, `clock far off ${host}`)));
  const held = plus(farOff.may, CLOCK_STEP_MS['clock far off'] + manual.GOSSIP);
  const full = plus(through(had(`disk full ${peer}`, `disk full ${host}`).may, away), manual.GOSSIP);
  const forked = plus(had(`forked ${peer}`, `forked ${host}`).may, manual.GOSSIP);
  const ofAnyMember = {
    [`peer-clock-off ${peer}`]: maybe(skewed(any(off, farOff), maybe()).may),
    [`peer-clock-skew ${peer}`]: maybe(skewed(farOff, maybe()).may),
    [`clock.skew_detected ${peer}`]: maybe(held),
    [`peer-changes-held ${peer}`]: maybe(held),
    [`peer-unwritable ${peer}`]: maybe(full),
    [`replication-stalled ${peer}`]: maybe(full, held, forked),
    [`peer-forked ${peer}`]: maybe(forked),
    // Its copy may be older than this host's admission, or only other members may reach it.
    [`peer-one-sided ${peer}`]: maybe(
      had(`rebuilt ${peer}`).may,
      plus(through(had(`parted ${pairOf(host, peer)}`).may, away), manual.GOSSIP),
    ),
    // A starting agent has yet to greet it.
    [`peer-unreachable ${peer}`]: maybe(model.absent(host).may),
    // `doctor` tries the API's port of every member.
    [`peer-api-closed ${peer}`]: maybe(away, ...faultyLines),
  };
  // behavior.md: a branch does not record the outages of another branch, unless the two share a service.
  if (host !== HUB && peer !== HUB && !partnersOf(plan, host).includes(peer)) return ofAnyMember;
  return {
    ...ofAnyMember,
    [`peer-clock-off ${peer}`]: {
      ...skewed(any(off, farOff), maybe()),
      must: skewed(onlyPeer('clock off'), farOff).must,
    },
    [`peer-clock-skew ${peer}`]: {
      ...skewed(farOff, off),
      must: skewed(onlyPeer('clock far off'), off).must,
    },
    [`peer-unreachable ${peer}`]: {
      must: areLinked(plan, host, peer)
        ? []
        : union(
            after(without(silent.must, had(`replaced ${peer}`).may), manual.SILENCE),
            after(announced, manual.DETECTION),
          ),
      may: union(away, forked, model.muted(host), model.muted(peer)),
    },
    [`peer.unreachable ${peer}`]: maybe(away, forked),
    [`peer.path_failed ${peer}`]: maybe(hurt, ...faultyLines),
    [`peer.fallback_began ${peer}`]: maybe(hurt, ...faultyLines),
    [`peer.standby_began ${peer}`]: maybe(onStandby(model, host).may, onStandby(model, peer).may),
    [`peer-kcp-silent ${peer}`]: maybe(ports, away),
    [`peer-tunnel-closed ${peer}`]: maybe(ports, away, ...faultyLines),
    [`peer-ports-closed ${peer}`]: maybe(ports, away, ...faultyLines),
    [`peer-carrier-closed ${peer}`]: maybe(ports, away, ...faultyLines),
  };
}

/** An agent may still hold a fault of this line against it. A dead peer or agent delays the news of its repair. */
function troubled(model: Model, line: Line): Spans {
  const { plan, had, down } = model;
  const site = line.split('/')[0] as Site;
  const fault = union(model.cut(line).may, had(`partial ${line}`, `misled ${site}`).may);
  const unheard = union(...partnersOf(plan, site).map((peer) => model.apart(site, peer).may), down(site).may);
  const delay = plan.standby.includes(line) ? manual.STANDBY.repaired : manual.IDLE_PATH;
  // A standby is tried so seldom that the site's closed port outlasts its end there.
  const closed = plan.standby.includes(line) ? closedPorts(model, site) : [];
  return plus(through(union(fault, closed), unheard), delay);
}

/** failover.md: a standby carries traffic only while no active path works. */
function onStandby(model: Model, site: Site): Truth {
  const { plan, cut, offline } = model;
  const lines = linesOf(plan, site);
  const standby = lines.filter((line) => plan.standby.includes(line));
  if (standby.length === 0) return maybe();
  const active = every(...lines.filter((line) => !standby.includes(line)).map(cut));
  const far = partnersOf(plan, site).map((peer) => offline(peer).may);
  return {
    must: without(active.must, ...standby.map((line) => troubled(model, line))),
    may: plus(union(active.may, model.had(`misled ${site}`).may, ...far), manual.STANDBY.left),
  };
}

function ofUplinks(model: Model, host: Site, owner: Site): Alarms {
  const { plan, had, cut, broken } = model;
  const partners = partnersOf(plan, owner);
  if (host !== owner && !partners.includes(host)) return {};
  const lines = linesOf(plan, owner);
  // The owner blames a line while its peers answer over another one.
  const blind = union(
    host === owner ? [] : ALWAYS,
    had(`redeclared ${owner}`).may,
    ...partners.flatMap((peer) => [broken(owner, peer), closedPorts(model, owner, peer)]),
  );
  const sure = (truth: Truth, ms: number) => noticed({ ...truth, must: without(truth.must, blind) }, ms, 0);
  return Object.fromEntries(
    lines.flatMap((line) => {
      const subject = host === owner ? deviceOf(line) : `${deviceOf(line)} of peer ${owner}`;
      const may = troubled(model, line);
      const others = lines.filter((one) => one !== line).map((one) => troubled(model, one));
      const dead = { must: without(cut(line).must, ...others), may };
      const rows: Alarms = plan.standby.includes(line)
        ? {
            'uplink-standby-down': sure(dead, manual.STANDBY.down),
            'uplink-standby-in-use': sure(onStandby(model, owner), manual.DETECTION),
          }
        : { 'uplink-down': sure(dead, manual.DETECTION) };
      return Object.entries({ ...rows, 'uplink-partial': maybe(may) }).map(([code, truth]) => [
        `${code} ${subject}`,
        truth,
      ]);
    }),
  );
}

function ofHost(model: Model, host: Site): Alarms {
  const { plan, had, down } = model;
  const rebuilt = model.catchingUp(host);
  const asking = plus(model.absent(host).may, manual.START_HOLD);
  const forked = plus(had(`forked ${host}`).may, manual.GOSSIP);
  const full = plus(through(had(`disk full ${host}`).may, down(host).may), manual.GOSSIP);
  const skewed = plus(offHub(model, host).may, CLOCK_STEP_MS['clock far off'] + manual.GOSSIP);
  // how-it-works.md: a branch compares its clock with those of the full members.
  const aheadOfHub =
    host === HUB
      ? []
      : plus(
          through(had(`clock far behind ${HUB}`).may, plus(model.apart(host, HUB).may, manual.GOSSIP)),
          manual.GOSSIP,
        );
  const misled = plus(had(...plan.sites.map((site) => `misled ${site}` as const)).may, manual.IDLE_PATH);
  return {
    'agent.crashed': maybe(had(`killed ${host}`, `rebuilt ${host}`).may),
    // On a new host, the wizard starts the agent before it joins.
    'not-bootstrapped': maybe(common(had(`replaced ${host}`).may, had(`killed ${host}`).may)),
    'drift.found': maybe(model.tampered(host)),
    drift: maybe(model.tampered(host)),
    'changes-refused': maybe(rebuilt, forked, full, skewed, asking, aheadOfHub),
    'own-address-lost': noticed(had(`moved ${host}`), manual.REPAIR, 0),
    'guard-kept': maybe(rebuilt),
    'own-history-forked': maybe(forked),
    'origin.quarantined': maybe(forked),
    'local-events-lost': maybe(plus(had(`lost ${host}`).may, 8 * 86_400_000)),
    'clock-behind-log': maybe(skewed),
    'log.stalled': maybe(full),
    'host-disk-low': maybe(full),
    'measurements-not-stored': maybe(plus(full, manual.STORING)),
    'uplink-missing': maybe(misled),
    'uplink-down wan9': maybe(misled),
    ...Object.fromEntries(plan.sites.map((site) => [`uplink-down wan9 of peer ${site}`, maybe(misled)])),
  };
}

export function alarmsOf(model: Model, host: Site): Alarms {
  const { plan } = model;
  return Object.assign(
    ofHost(model, host),
    ...servicesOf(plan).map((service) => ofService(model, host, service)),
    ...plan.sites.filter((peer) => peer !== host).map((peer) => ofPeer(model, host, peer)),
    ...multihomed(plan).map((owner) => ofUplinks(model, host, owner)),
  );
}
