/** Keeps the direct paths of a branch's gateway. It shows each `Course` the engines' state, and carries out its decisions. */
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Projections } from '../../projections/runner.ts';
import { areBranches, gatewaysOf, whyNoPath } from '../../projections/sites/direct.ts';
import { hubsOf, isHub, linkedWith } from '../../projections/sites/layout.ts';
import { recurring } from '../scheduling/recurring.ts';
import type { PeerId, SiteId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { type SiteWay, WAY_REASONS, type WayReason } from '../vocabulary/direct-paths.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { inSeries } from './comparison.ts';
import type { DirectPaths, Planes } from './contract.ts';
import { Course, type Sight } from './course.ts';
import { Search } from './search.ts';

export interface DirectPathsDeps {
  readonly clock: Clock;
  readonly projections: Pick<Projections, 'views' | 'localPeer' | 'setDirectPaths' | 'bus'>;
  readonly planes: Planes;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  /** `relayAt` may give another result. */
  readonly changed: () => void;
}

/** Each costs a device, a session and a few rules. A link does not count. */
const MAX_PATHS = 32;
/** A scan of all sites must not take the hub's connections. */
const MAX_MEETINGS = 4;
const LOOK_MS = { meeting: 50, rest: 1_000 };
/** Between two questions for a path's open connections. */
const FLOWS_MS = 10_000;
/** An offer from a peer that the tunnel has not heard for so long is no mere repetition. */
const SILENT_MS = 1_500;
/** The reasons for which a peer takes no part. */
const REFUSALS: readonly WayReason[] = ['off', 'apart', 'limited', 'uplinks', 'full'];

interface Pair {
  readonly peer: PeerId;
  readonly site: SiteId;
  readonly course: Course;
  readonly search: Search;
  flowsAskedAt: number;
  shown?: SiteWay | undefined;
}

export function createDirectPaths(deps: DirectPathsDeps): DirectPaths {
  const { clock, projections, planes } = deps;
  const { views, localPeer: local } = projections;
  const pairs = new Map<PeerId, Pair>();
  const [quickly, slowly] = [recurring(clock, LOOK_MS.meeting, look), recurring(clock, LOOK_MS.rest, look)];
  let isRunning = false;

  const siteOf = (peer: PeerId) => views.peers.get(peer)?.site_id;
  const linked = () => linkedWith(views.sites().layout, siteOf(local) ?? '');
  /** The standby's own traffic always takes its connection to the branch, so it only answers. */
  const isStandby = (): boolean => isHub(views.sites().layout, siteOf(local));
  /** Of a site's two gateways, only the one with the shared address has its traffic. */
  const isActive = (peer: PeerId): boolean => gatewaysOf(views, siteOf(peer))[0] === peer;
  const termsOf = ({ peer, site }: Pick<Pair, 'peer' | 'site'>) => ({
    isLinked: linked().includes(site),
    ban: whyNoPath(views, local, peer),
  });
  const count = (test: (course: Course) => boolean): number =>
    pairs.values().reduce((sum, { course }) => sum + Number(test(course)), 0);
  const meetings = (): number => count(({ phase }) => phase === 'meeting');
  const isFull = (pair: Pair): boolean =>
    !pair.course.isHeld && !termsOf(pair).isLinked && count(({ isHeld }) => isHeld) >= MAX_PATHS;
  const held = (): readonly Pair[] => [...pairs.values()].filter(({ course }) => course.isHeld);

  function pairWith(peer: PeerId): Pair | undefined {
    const site = siteOf(peer);
    if (site === undefined || !areBranches(views, local, peer)) return undefined;
    return pairs.getOrInsertComputed(peer, () => ({
      ...{ peer, site, flowsAskedAt: 0 },
      course: new Course(clock.monotonic(), linked().includes(site)),
      search: new Search(local, peer, planes),
    }));
  }

  function sightOf(pair: Pair, hub: PeerId | undefined): Sight {
    const { quality: direct, heardAgoMs, gaps } = planes.tunnelTo(pair.peer);
    const near = hub && hub !== pair.peer ? planes.tunnelTo(hub).quality : undefined;
    // Until the hub has told the far half, only loss can speak against the path.
    const { rtt_ms: rttMs = direct?.rttMs ?? 0, loss = 0 } = pair.search.introduction?.seen ?? {};
    const carriesTcp = planes.carriesTcp(pair.peer);
    return {
      ...termsOf(pair),
      direct,
      heardAgoMs,
      gaps,
      carriesTcp,
      hub: near && inSeries(near, { rttMs, loss }),
    };
  }

  function isChosen(pair: Pair): boolean {
    const terms = termsOf(pair);
    return (
      isActive(local) &&
      isActive(pair.peer) &&
      !terms.isLinked &&
      pair.course.reason(clock.monotonic(), terms) === 'better'
    );
  }

  const publish = (): void =>
    projections.setDirectPaths(held().map((pair) => ({ peer: pair.peer, isChosen: isChosen(pair) })));

  async function offer(pair: Pair, hub: PeerId, is_answer: boolean): Promise<void> {
    if (pair.course.phase === 'closed') pair.search.begin();
    pair.course.offer(clock.monotonic(), termsOf(pair).isLinked);
    publish();
    await planes.applied();
    if (isRunning) planes.offer(pair.peer, hub, { ...planes.ownOffer(), is_answer });
  }

  function begin(pair: Pair, hub: PeerId): void {
    if (isFull(pair)) pair.course.fail(clock.monotonic(), 'full');
    else if (meetings() < MAX_MEETINGS) {
      planes.shakeHands(pair.peer, hub);
      void offer(pair, hub, false);
    }
  }

  /** A search is recorded only if it ends the use of a path. Otherwise the history would count that path as still in use. */
  function record({ site, peer, shown }: Pair, reason: WayReason): void {
    if (reason !== shown?.reason && (reason !== 'searching' || shown?.reason === 'better') && !isStandby())
      deps.record([{ type: 'site.way_changed', entity: site, data: { peer_id: peer, reason } }]);
  }

  function show(pair: Pair, reason: WayReason, { direct, hub }: Sight): void {
    record(pair, reason);
    const since = pair.shown?.reason === reason ? pair.shown.since : undefined;
    pair.shown = {
      ...{ site_id: pair.site, peer_id: pair.peer, reason, since: since ?? isoTime(clock.now()) },
      rtt_ms: direct?.rttMs ?? null,
      loss: direct?.loss ?? null,
      hub_rtt_ms: (pair.search.introduction?.seen && hub?.rttMs) ?? null,
    };
  }

  function lookAt(pair: Pair, now: number, hub: PeerId | undefined): void {
    const { course, search, peer } = pair;
    const sight = sightOf(pair, hub);
    course.observe(now, sight);
    if (hub && course.wantsToOffer(now, sight))
      course.phase === 'closed' ? begin(pair, hub) : void offer(pair, hub, false);
    if (hub && course.phase === 'open') search.keepSession(now, hub);
    if (search.look(now)) deps.changed();
    for (const ms of course.takeEchoes(now, sight)) clock.after(ms, () => planes.echo(peer));
    if (course.isHeld && now - pair.flowsAskedAt >= FLOWS_MS) {
      pair.flowsAskedAt = now;
      void planes.hasFlows(peer).then((has) => has && course.carry(clock.monotonic()));
    }
    const reason = course.reason(now, sight);
    const isAvoided = reason === 'better' && sight.isLinked && planes.isAvoided(peer);
    if (isActive(local) && isActive(peer)) show(pair, isAvoided ? 'recovering' : reason, sight);
    if (!sight.isLinked && course.isOver(now)) pairs.delete(peer);
  }

  function look(): void {
    const hub = hubsOf(views.sites().layout)
      .flatMap((site) => gatewaysOf(views, site))
      .find((peer) => peer === local || planes.tunnelTo(peer).quality !== undefined);
    // The last record about a site counts, so a former gateway's way ends before its successor's begins.
    for (const pair of pairs.values()) {
      const exists = areBranches(views, local, pair.peer) && siteOf(pair.peer) === pair.site;
      if (exists && isActive(local) && isActive(pair.peer)) continue;
      record(pair, 'searching');
      pair.shown = undefined;
      if (!exists) pairs.delete(pair.peer);
    }
    for (const pair of pairs.values()) lookAt(pair, clock.monotonic(), hub);
    publish();
    pace();
  }

  function pace(): void {
    const [wanted, other] = meetings() > 0 ? [quickly, slowly] : [slowly, quickly];
    other.stop();
    isRunning && pairs.size > 0 ? wanted.start() : wanted.stop();
  }

  function followLinks(name = 'tproxy'): void {
    if (name !== 'tproxy') return;
    for (const site of isStandby() ? [] : linked()) gatewaysOf(views, site).forEach(pairWith);
    pace();
  }

  return {
    start() {
      isRunning = true;
      projections.bus.on('changed', followLinks);
      followLinks();
    },
    stop() {
      isRunning = false;
      projections.bus.off('changed', followLinks);
      pace();
    },
    resume(peers) {
      for (const { course } of peers.flatMap((peer) => pairWith(peer) ?? [])) {
        course.use(clock.monotonic());
        course.isHeld = true;
      }
      publish();
    },
    held: () => held().map(({ peer }) => peer),
    noteTraffic(site) {
      const [peer] = gatewaysOf(views, site as SiteId);
      if (!isRunning || peer === undefined || isStandby() || !isActive(local)) return;
      const { isLinked, ban } = termsOf({ peer, site: site as SiteId });
      if (ban !== undefined && !isLinked) return;
      const isNew = !pairs.has(peer);
      pairWith(peer)?.course.use(clock.monotonic());
      if (isNew) look();
    },
    noteCarried: (peer) => pairs.get(peer as PeerId)?.course.carry(clock.monotonic()),
    hurry: () => void (isRunning && pairs.size > 0 && look()),
    introduced(introduction, hub) {
      const { is_answer, refusal } = introduction.offer;
      const [peer, now] = [introduction.peer as PeerId, clock.monotonic()];
      const pair = isRunning ? (is_answer ? pairs.get(peer) : pairWith(peer)) : undefined;
      if (pair === undefined || (is_answer ? pair.course.phase === 'closed' : !pair.course.admits(now)))
        return;
      const { isLinked, ban } = termsOf(pair);
      const own = isLinked ? undefined : (ban ?? (isFull(pair) ? 'full' : undefined));
      if (refusal !== undefined)
        pair.course.fail(now, REFUSALS.find((one) => one === refusal) ?? 'not_found');
      else if (own !== undefined && !is_answer)
        planes.offer(peer, hub, { ...planes.ownOffer(), is_answer: true, refusal: own });
      else {
        if (!is_answer) void offer(pair, hub, true);
        const isSilent = !is_answer && planes.tunnelTo(peer).heardAgoMs >= SILENT_MS;
        pair.search.learn(introduction, pair.course.answer(now) || isSilent);
      }
      look();
    },
    holds: (peer) => pairs.get(peer)?.course.isHeld === true,
    relayAt: (peer) => pairs.get(peer)?.search.relayAt,
    whyWorse(peer) {
      const { reason, since = '' } = pairs.get(peer)?.shown ?? {};
      return reason === 'lossy' || reason === 'slower' ? { since, reason: WAY_REASONS[reason] } : undefined;
    },
    ways: () => (isStandby() ? [] : [...pairs.values()].flatMap(({ shown }) => shown ?? [])),
  };
}
