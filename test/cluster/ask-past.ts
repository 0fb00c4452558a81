/** Asks the agents about the life that they have behind them. It judges nothing. */
import type { Answer } from '../../cli/answers.ts';
import { alarmOf, claimOf, idsOf, saidByWhich, saidIn, whichPath } from './ask-present.ts';
import type { Cluster, Service, Site, Span, Workload } from './contract.ts';
import type { Effect } from './effects.ts';
import { COUNT_END, READING } from './manual.ts';
import { carriersOf, endsOf, HUB, servicesOf, workloadOf } from './plan.ts';
import type { Episode, Past, Period, Said } from './record.ts';
import { FOREVER, instant } from './spans.ts';
import { call, run } from './world.ts';

export const iso = (ms: number): string => new Date(ms).toISOString();
export const spanOf = (from: string | null, until: string | null): Span => ({
  from: from === null ? -FOREVER : Date.parse(from),
  until: until === null ? FOREVER : Date.parse(until),
});

/** The events that are alarms, and that no period or condition repeats. */
const EVENTS = [
  ...['agent.crashed', 'drift.found', 'reconcile.failed', 'clock.skew_detected', 'log.stalled'],
  ...['origin.quarantined', 'checkpoint.inconsistent', 'peer.forked', 'peer.unreachable'],
  ...['peer.path_failed', 'peer.fallback_began', 'peer.standby_began'],
];

type Problems = Answer<'GET /v1/problems'>;
type History = Answer<'GET /v1/history'>;

async function eventsAt(cluster: Cluster, site: Site, since: number): Promise<Episode[]> {
  const path = `/v1/events?since=${iso(since)}&type=${EVENTS}&limit=1000`;
  return (await call<Answer<'GET /v1/events'>>(cluster, site, 'GET', path)).events.map((event) => {
    const peer = cluster.siteOfPeer.get(event.entity);
    const alarm = peer === undefined || peer === site ? event.type : `${event.type} ${peer}`;
    return { site, alarm, times: 1, ...instant(Date.parse(event.time)) };
  });
}

/** The questions of the API about one moment. Each goes to the entry, directly or through the head office. */
function questionsAbout(cluster: Cluster, { name, entry }: Service, ms: number, through: Site) {
  const get = <T>(path: string) => call<T>(cluster, through, 'GET', path, undefined, entry);
  const among = ({ periods }: Pick<History, 'periods'>) => ({
    service: name,
    claims: periods
      .filter(({ service }) => service === name)
      .filter(({ from, until }) => Date.parse(from) <= ms && ms < spanOf(from, until).until)
      .map(claimOf),
  });
  const at = iso(ms);
  return Object.entries({
    'history since then': async () => among(await get<History>(`/v1/history?of=${name}&since=${at}`)),
    'which --at': async () =>
      saidByWhich(cluster, name, await get(`${whichPath(workloadOf(cluster.plan, name))}&at=${at}`)),
    'status --at': async () => among(await get<Problems>(`/v1/problems?at=${at}`)),
    'the map of then': async () => {
      const { observations } = await get<Answer<'GET /v1/timeline/observations'>>(
        `/v1/timeline/observations?at=${at}`,
      );
      const row = observations.find(({ id }) => idsOf(cluster, name).includes(id));
      // The map lists only the services that had a fault or a fallback.
      return row ? saidIn(cluster, name, row.verdict) : { service: name, claims: [] };
    },
  });
}

/** The middle of each period and of each time between two, the longest first. */
function momentsOf(periods: readonly Period[], { from, until }: Span): number[] {
  const edges = [from, until, ...periods.flatMap((one) => [one.from, one.until])]
    .filter((ms) => ms >= from && ms <= until)
    .sort((a, b) => a - b);
  return edges
    .slice(1)
    .map((end, index) => ({ ms: Math.round((end + (edges[index] as number)) / 2), end }))
    .filter(({ ms, end }) => end - ms > 50)
    .sort((a, b) => b.end - b.ms - (a.end - a.ms))
    .map(({ ms }) => ms);
}

async function askWay(
  cluster: Cluster,
  { name: workload, from, to, services }: Workload,
  ms: number,
): Promise<Said> {
  const [{ name, entry }] = services;
  const line = ['which', to[0], '--from', from[0], '--at', iso(ms), '--peer', entry, '--json'];
  const { stdout, stderr } = await cluster.arctic(HUB, ...line);
  if (stdout === '') throw new Error(`arctic ${line.join(' ')}: ${stderr}`);
  const claims = JSON.parse(stdout).verdict?.faults.map(claimOf) ?? [];
  return { question: 'the command which --at', site: entry, service: name, workload, claims, ...instant(ms) };
}

async function reportOf(cluster: Cluster, site: Site, since: number): Promise<Past['reported']> {
  const rows = (await run(cluster, site, 'audit', 'export', '--annotate', '--since', iso(since))).split('\n');
  return rows.flatMap((text) => {
    const [, traffic] = /"traffic\.(\w+)"/.exec(text) ?? [];
    const [, service] = /"service ([\w-]+): /.exec(text) ?? [];
    return traffic && service ? { site, service, traffic, text } : [];
  });
}

/** A period of counted traffic is closed only after a quiet time, and then ends at its last packet, which may lie within the life. */
async function settledPeriods(cluster: Cluster, site: Site, service: string, life: Span): Promise<Period[]> {
  const path = `/v1/history?of=${service}&since=${iso(life.from)}&limit=1000`;
  for (;;) {
    const isLate = cluster.now() >= life.until + COUNT_END + 2 * READING;
    const { periods } = await call<History>(cluster, site, 'GET', path);
    const found = periods.map((one) => ({
      site,
      service,
      detail: one.detail,
      ...claimOf(one),
      ...spanOf(one.from, one.until),
    }));
    if (isLate || !found.some(({ isCounted, until }) => isCounted && until === FOREVER)) return found;
    await cluster.sleep(READING);
  }
}

/** `depth`: the number of moments of each service about which the other questions are asked. */
export async function askPast(
  cluster: Cluster,
  life: Span,
  effects: readonly Effect[],
  depth: number,
): Promise<Past> {
  const { plan } = cluster;
  const since = iso(life.from);
  const past = {
    ...{ periods: [], episodes: [], events: [], incidents: [] },
    ...{ moments: [], ways: [], reported: [], drift: [] },
  } as { [Key in Exclude<keyof Past, 'stories'>]: Past[Key][number][] };

  async function askSite(site: Site): Promise<void> {
    const get = <T>(path: string) => call<T>(cluster, site, 'GET', path);
    const { conditions } = await get<Problems>(`/v1/problems?since=${since}&at=now`);
    for (const one of conditions.filter(({ severity }) => severity !== 'info'))
      past.episodes.push({
        site,
        alarm: alarmOf(one),
        times: one.times,
        ...spanOf(one.since, one.until),
        ...(one.began_by && { beganBy: Date.parse(one.began_by) }),
      });
    past.events.push(...(await eventsAt(cluster, site, life.from)));
    for (const { name: service } of servicesOf(plan).filter((one) => endsOf(one).includes(site)))
      past.periods.push(...(await settledPeriods(cluster, site, service, life)));
    past.reported.push(...(await reportOf(cluster, site, life.from)));
    for (const { name, began, ending } of effects) {
      if (name !== `stopped ${site}` && name !== `killed ${site}`) continue;
      const ms = Math.round((began + ending) / 2);
      const { drift } = await get<Answer<'GET /v1/drift'>>(`/v1/drift?at=${iso(ms)}`);
      past.drift.push({ question: 'drift --at', site, isMatched: !drift, ...instant(ms) });
    }
  }

  async function askService(service: Service): Promise<void> {
    const { name, entry } = service;
    const { services } = workloadOf(plan, name);
    const periods = past.periods.filter((one) => services.some((own) => own.name === one.service));
    const moments = momentsOf(periods, life).slice(0, depth);
    for (const [turn, ms] of moments.entries())
      for (const [question, ask] of questionsAbout(cluster, service, ms, turn % 2 === 0 ? entry : HUB))
        past.moments.push({ question, site: entry, ...instant(ms), ...(await ask()) });
    if (!periods.some((one) => one.service === name && one.site === entry && !one.isCounted)) return;
    const { incidents = [] } = JSON.parse(
      await run(cluster, entry, 'history', name, '--since', since, '--json'),
    );
    for (const { cause, from, until } of incidents)
      past.incidents.push({ service: name, cause, ...spanOf(from, until) });
  }

  async function askWays(workload: Workload): Promise<void> {
    const { fromVlan, toVlan } = workload;
    const services = carriersOf(workload);
    const periods = past.periods.filter((one) => services.some(({ name }) => name === one.service));
    const moments = [
      ...(services.length > 1 && !fromVlan && !toVlan ? momentsOf(periods, life).slice(0, depth) : []),
      ...effects
        .filter(({ name }) => name === `toggled ${toVlan} at ${services[0].entry}`)
        .flatMap(({ began, ending, until }) =>
          [began + ending, ending + until].map((sum) => Math.round(sum / 2)),
        ),
    ];
    for (const ms of moments) past.ways.push(await askWay(cluster, workload, ms));
  }

  await Promise.all(plan.sites.map(askSite));
  for (const service of servicesOf(plan)) await askService(service);
  for (const workload of plan.workloads) await askWays(workload);
  return past;
}
