/** Finds the alarms in the agents' logs, and the resets and outages at the clients, that no step of the schedule explains. */
import type { Answer } from '../../../cli/answers.ts';
import { isoTime } from '../../../events/time/hlc.ts';
import type { Cluster } from './cluster.ts';
import { endsOf, linesOf, SERVICES, SITES, type Site, sitesOf, WORKLOADS, workloadOf } from './plan.ts';
import { lasted, type Story } from './story.ts';
import { PLANES } from './witness.ts';
import type { Effect } from './world.ts';

/** An agent may need this long to notice a fault that is over: idle peers exchange one heartbeat in 25 s. */
const AFTERMATH_MS = 45_000;

interface Alarm {
  /** The type of an event, or the code of a condition. */
  readonly code: string;
  readonly host: Site;
  /** The other sites, the services and the uplinks that it names. */
  readonly sites: readonly Site[];
  readonly services: readonly string[];
  readonly uplinks: readonly string[];
}

/** Whether an effect has lasted at the alarm's time, or shortly before. */
type Had = (effect: Effect) => boolean;

const wasDown = (had: Had, site: Site) =>
  (['stopped', 'killed', 'restarted'] as const).some((how) => had(`${how} ${site}`));
const wasSilent = (had: Had, site: Site) =>
  wasDown(had, site) || linesOf(site).every((line) => had(`cut ${line}`));
const lackedPorts = (had: Had, site: Site) => had(`no UDP ${site}`) || had(`no carrier port ${site}`);
const wasHurt = (had: Had, site: Site) =>
  wasDown(had, site) ||
  lackedPorts(had, site) ||
  had(`forgotten ${site}`) ||
  linesOf(site).some((line) => had(`cut ${line}`));

const partnersOf = (host: Site): Site[] => [
  ...new Set([
    'hq' as const,
    ...SERVICES.map(endsOf)
      .filter((ends) => ends.includes(host))
      .flat(),
  ]),
];
const concerned = ({ host, sites, services }: Alarm): Site[] => {
  const named = [...sites, ...SERVICES.filter(({ name }) => services.includes(name)).flatMap(endsOf)];
  return [host, ...(named.length > 0 ? named : partnersOf(host))];
};

const byOutage = (alarm: Alarm, had: Had) => concerned(alarm).some((site) => wasSilent(had, site));
const byClosedPort = (alarm: Alarm, had: Had) =>
  byOutage(alarm, had) || concerned(alarm).some((site) => lackedPorts(had, site));
/** The dials of a hub fail while the site beyond it is silent. */
const byOutageOnWay = ({ services }: Alarm, had: Had) =>
  services.some((name) => sitesOf(workloadOf(name)).some((site) => wasSilent(had, site)));
/** Two sites behind NAT hear each other only through the head office. */
const byLostPeer = ({ host, sites }: Alarm, had: Had) =>
  sites.every((site) => partnersOf(host).includes(site)) &&
  [host, 'hq' as const, ...sites].some((site) => wasSilent(had, site));
/** A path that is used only by UDP dies with it, and the agents cannot tell at which end. */
const byThatLine = ({ host, sites: [owner = host], uplinks }: Alarm, had: Had) =>
  [owner, ...partnersOf(owner)].some((site) => lackedPorts(had, site)) ||
  had(`misled ${owner}`) ||
  uplinks.some((uplink) => had(`cut ${owner}/${uplink}`));
/** After an outage of the far end's lines, the standby may be the first to answer. */
const byLostPath = (_: Alarm, had: Had) =>
  had('cut shop/wan0') ||
  partnersOf('shop').some((site) => lackedPorts(had, site)) ||
  (['hq', 'dr'] as const).some((site) => linesOf(site).every((line) => had(`cut ${line}`)));
const byTampering = ({ host }: Alarm, had: Had) => had(`tampered ${host}`);
const byRebuild = ({ host }: Alarm, had: Had) => had(`rebuilt ${host}`);
const byOwnFork = ({ host }: Alarm, had: Had) => had(`forked ${host}`);
const isDirect = (alarm: Alarm, had: Had) =>
  byOutage(alarm, had) || byTampering(alarm, had) || alarm.services.some((name) => had(`unrouted ${name}`));

/** An alarm without a row has no cause. */
const CAUSES: Readonly<Record<string, (alarm: Alarm, had: Had) => boolean>> = {
  'agent.crashed': ({ host }, had) => had(`killed ${host}`),
  'drift.found': byTampering,
  'changes-refused': byRebuild,
  'guard-kept': byRebuild,
  'own-history-forked': byOwnFork,
  'origin.quarantined': byOwnFork,
  'peer-forked': ({ sites }, had) => sites.some((site) => had(`forked ${site}`)),
  'uplink-missing': ({ host, sites: [owner = host] }, had) => had(`misled ${owner}`),
  'peer.unreachable': byLostPeer,
  'peer-unreachable': byLostPeer,
  'peer-pending': byLostPeer,
  'peer.path_failed': (alarm, had) => concerned(alarm).some((site) => wasHurt(had, site)),
  'peer.fallback_began': (alarm, had) => concerned(alarm).some((site) => wasHurt(had, site)),
  'peer.standby_began': byLostPath,
  'uplink-standby-in-use': byLostPath,
  'uplink-down': byThatLine,
  'uplink-partial': byThatLine,
  'uplink-standby-down': byThatLine,
  'service.unreachable': byOutage,
  'service.tunnel_down': byOutage,
  'tunnel.passed_by': byOutage,
  'service-direct': byOutage,
  'service-cut-off': byOutage,
  'service-on-fallback': byOutage,
  'service-standby-down': byOutage,
  'tunnel-one-way': byOutage,
  'peer-kcp-silent': byClosedPort,
  'peer-tunnel-closed': byClosedPort,
  'service-without-route': ({ services }, had) => services.some((name) => had(`unrouted ${name}`)),
  'service-dials-time-out': byOutageOnWay,
  'service-dials-fail': byOutageOnWay,
  'traffic-unencrypted': byTampering,
  'traffic-dropped': (alarm, had) => had(`filtered ${alarm.host}`) || byTampering(alarm, had),
  // A client gives up on a lossy line or a closed port before its connection has moved, and the exit may miss that end.
  'traffic-failed': (alarm, had) =>
    had('lossy hq') ||
    concerned(alarm).some((site) => had(`no carrier port ${site}`)) ||
    byOutageOnWay(alarm, had) ||
    alarm.services.some((name) => resetsExplained(name, had)),
  'traffic-lingering': isDirect,
  'traffic-far-side': isDirect,
};

/** Only the exit in use has the server's socket, so a long outage resets the connections of a service with a fallback. */
function resetsExplained(name: string, had: Had): boolean {
  const workload = workloadOf(name);
  return sitesOf(workload).some(
    (site) =>
      had(`stopped ${site}`) ||
      had(`killed ${site}`) ||
      had(`tampered ${site}`) ||
      (workload.servers.length !== 1 && wasSilent(had, site)),
  );
}

/** These events are alarms. A condition counts by its code. */
const TYPES = [
  ...Object.keys(CAUSES).filter((code) => code.includes('.')),
  ...['condition.began', 'drift.traffic_began', 'reconcile.failed', 'clock.skew_detected', 'log.stalled'],
  ...['origin.quarantined', 'checkpoint.inconsistent', 'peer.forked'],
];
/** The wizard's cluster always has the first. The second lasts a week, and history.ts checks its cause. */
const STANDING = ['one-full-member', 'local-events-lost'];

const hadAt =
  (story: Story, ms: number): Had =>
  (effect) =>
    lasted(story, effect, ms, 3_000, AFTERMATH_MS);

/** The wait of a rebuilt host begins anew at each start. So its cause lies before the downtimes that have interrupted it. */
function beforeDowntimes(story: Story, host: Site, ms: number): number {
  const last = story.effects.findLast(
    ({ effect, from, until }) =>
      wasDown((one) => one === effect, host) && from < ms && ms <= until + AFTERMATH_MS,
  );
  return last === undefined || hadAt(story, ms)(`rebuilt ${host}`)
    ? ms
    : beforeDowntimes(story, host, last.from);
}

export async function falseAlarms({ call, siteOfPeer, ids }: Cluster, story: Story): Promise<string[]> {
  const wrong: string[] = [];
  for (const host of SITES) {
    const path = `/v1/events?since=${isoTime(story.began)}&type=${TYPES}&limit=1000`;
    for (const event of (await call<Answer<'GET /v1/events'>>(host, 'GET', path)).events) {
      const data = event.data as { code?: string; since?: string; subject?: string };
      const about = `${event.entity} ${data.code === undefined ? JSON.stringify(data) : data.subject}`;
      const words = about.split(/[^\w-]+/);
      const alarm = {
        code: data.code ?? event.type,
        host,
        sites: SITES.filter(
          (site) => site !== host && words.some((word) => (siteOfPeer.get(word) ?? word) === site),
        ),
        services: Object.keys(ids).filter((name) => words.includes(name) || words.includes(ids[name] ?? '')),
        uplinks: words.filter((word) => word.startsWith('wan')),
      };
      const ms = Date.parse(data.since ?? event.time);
      // A slow setup has conditions of its own, such as a service that has no route yet.
      if (ms < story.began - 3_000 || STANDING.includes(alarm.code)) continue;
      const causedAt = alarm.code === 'changes-refused' ? beforeDowntimes(story, host, ms) : ms;
      if (!CAUSES[alarm.code]?.(alarm, hadAt(story, causedAt)))
        wrong.push(`${story.when(ms)}: ${host} records ${alarm.code}: ${event.text}`);
    }
  }
  return wrong;
}

/** Carried connections outlive cut lines, restarts and changes. */
export const needlessResets = (story: Story): string[] =>
  WORKLOADS.flatMap((workload) =>
    story
      .notes(workload)
      .filter(({ ms, words: [end, way] }) => ms >= story.began && end === 'reset' && way === 'carried')
      .filter(({ ms }) => !resetsExplained(workload.name, hadAt(story, ms)))
      .map(({ ms, kind }) => `${story.when(ms)}: a carried ${kind} connection of ${workload.name} was reset`),
  );

/** The return to an exit that has flapped is delayed by up to this long in one schedule. */
const HOLD_DOWN_MS = 90_000;
/** A restart is too short for that. */
const RESTART_MS = 20_000;
/** The longest pause while another line takes over, and while another exit does. */
const PAUSE_S = { line: 8, exit: 25 };

/** Traffic is carried while its entry and one exit of each service have a line. */
export const needlessOutages = (story: Story): string[] =>
  WORKLOADS.flatMap((workload) =>
    PLANES.flatMap((plane) => {
      const timeline = story.timeline(workload, plane);
      for (let ms = story.began; ms < story.ended; ms += 1_000) {
        const had: Had = (effect) =>
          lasted(story, effect, ms, 3_000, effect.startsWith('restarted') ? RESTART_MS : HOLD_DOWN_MS);
        const wasLost = (site: Site) => wasSilent(had, site);
        const hadNoWay = workload.services.some(
          ({ name, entry, exits }) =>
            wasLost(entry) || exits.every(wasLost) || had(`filtered ${entry}`) || had(`unrouted ${name}`),
        );
        const fate = timeline.at(ms, 0) ?? 'carried';
        if (
          !hadNoWay &&
          fate !== 'carried' &&
          timeline.age(ms) > PAUSE_S[sitesOf(workload).some(wasLost) ? 'exit' : 'line']
        )
          return `${story.when(ms)}: the ${plane} of ${workload.name} has been ${fate} for ${timeline.age(ms)} s`;
      }
      return [];
    }),
  );

/** The warnings that the hosts show now. */
export async function presentAlarms({ call }: Cluster): Promise<string[]> {
  const of = async (host: Site) =>
    (await call<Answer<'GET /v1/cluster/status'>>(host, 'GET', '/v1/cluster/status')).conditions
      .filter(({ severity, code }) => severity !== 'info' && !STANDING.includes(code))
      .map(({ code, text }) => `${host} shows ${code}: ${text}`);
  return (await Promise.all(SITES.map(of))).flat();
}
