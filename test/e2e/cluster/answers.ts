/** Asks the agents about moments, while they last and afterwards, and compares each answer with the witnesses. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Answer } from '../../../cli/answers.ts';
import { OUTCOMES } from '../../../events/deviation.ts';
import { isoTime } from '../../../events/time/hlc.ts';
import { utcText } from '../../../events/time/moment.ts';
import type { Cluster } from './cluster.ts';
import { CLOSED } from './intruder.ts';
import {
  SERVICES,
  type Service,
  SITES,
  type Site,
  sitesOf,
  WORKLOADS,
  type Workload,
  workloadOf,
} from './plan.ts';
import { isLost, lasted, type Story } from './story.ts';
import { between, PLANES, type Plane } from './witness.ts';

/** An answer may differ from the witnesses for so many seconds around a change: the entry reviews its exits once a second. */
const MARGIN_S = 2;
/** Traffic fails for up to so many seconds before an agent knows it. */
const DETECTION_S = 25;
/** The agent notes every 10 s that it is alive, so a crash is dated up to that much too early. */
const ALIVE_MS = 12_000;
/** The kernel's counts are read at intervals, and a count ends after some quiet seconds. */
const COUNT_LAG_MS = 15_000;
const OUTAGE_MS = 90_000;
const PASS_MS = 4_000;
const PASS = /^time=(\S+) .*reconciler=(?:firewall|iptun) msg=applied/gm;
const MOMENTS = 24;

/** The part that a verdict and a period share. */
interface Claim {
  readonly traffic: string;
  readonly protocols: string;
  readonly cause?: string | null;
  /** All that a verdict has found. */
  readonly faults?: readonly Claim[];
}
type Period = Answer<'GET /v1/history'>['periods'][number];

export interface Said {
  readonly question: string;
  readonly workload: Workload;
  readonly ms: number;
  /** Empty if the traffic was carried. */
  readonly claims: readonly Claim[];
}

const NO_ROUTE: Claim = { traffic: 'direct', protocols: 'all', cause: 'no_route' };
const isCount = ({ cause, traffic }: Claim) =>
  traffic === 'failed' || OUTCOMES.some((outcome) => outcome === cause);
const claimsOf = (claim: Claim | null | undefined) =>
  claim?.faults?.length ? claim.faults : claim && claim.traffic !== 'carried' ? [claim] : [];
const claimText = ({ traffic, protocols, cause }: Claim) => `${traffic} (${protocols}, ${cause})`;
const covers = (ms: number) => (one: Period) =>
  Date.parse(one.from) <= ms && (one.until === null || ms < Date.parse(one.until));

/** The farewell to a silent peer and the drain take 2 s each, and a starved host needs as much again. */
const STOP_MS = 9_000;
const isStopping = ({ effects }: Story, ms: number) =>
  effects.some(
    ({ effect, from }) => /^(stopped|restarted)/.test(effect) && ms >= from && ms < from + STOP_MS,
  );

const wasStopped = (story: Story, site: Site, ms: number) =>
  lasted(story, `stopped ${site}`, ms, 1_000) || lasted(story, `restarted ${site}`, ms, 1_000);

/** A fault has just begun, or an agent has just started and has to notice an older one again. `byEnd`: or a fault has just ended. */
const isNews = ({ effects }: Story, sites: readonly Site[], ms: number, byEnd = false) =>
  effects.some(({ effect, from, until }) => {
    const edge = (byEnd || /^(stopped|killed|restarted)/.test(effect)) && until <= ms ? until : from;
    return (
      sites.some((site) => effect.includes(` ${site}`)) && ms >= edge && ms - edge <= DETECTION_S * 1_000
    );
  });

function agrees({ question, workload, ms, claims }: Said, plane: Plane, story: Story): boolean {
  const timeline = story.timeline(workload, plane);
  const seen = timeline.at(ms, MARGIN_S);
  const own = claims.filter(({ protocols }) => protocols === 'all' || plane === 'udp');
  const said = own.find((one) => !isCount(one))?.traffic ?? 'carried';
  const sites = sitesOf(workload);
  // The other questions are about a service, and not about an address.
  const isBeside = !question.includes('which') && lasted(story, `unrouted ${workload.name}`, ms, 3_000);
  if (seen === undefined || isBeside) return true;
  // A hub joins two carried connections before its own rules are in place.
  if (workload.services.length > 1 && own.some(({ cause }) => cause === 'agent_starting')) return true;
  // An older log cannot tell which services the kept guard refuses.
  if (seen === 'blocked' && sites.some((site) => lasted(story, `rebuilt ${site}`, ms, 0))) return true;
  // An agent records its stop first, and carries traffic until it has ended.
  if (seen === 'carried' && own.some(({ cause }) => cause === 'agent_stopped')) return isStopping(story, ms);
  if (said === 'unknown')
    return (
      sites.some((site) => lasted(story, `killed ${site}`, ms, ALIVE_MS)) ||
      workload.services.slice(1).some(({ entry }) => wasStopped(story, entry, ms))
    );
  // An outage is one period for all protocols. The tunnel may return before TCP does, which waits longer for a flapping exit.
  const isMisled = sites.some((site) => lasted(story, `misled ${site}`, ms, 0));
  const isEarly = plane === 'udp' && own.some(({ cause }) => cause === 'exit_down');
  const isTcpOut = () => story.timeline(workload, 'tcp').at(ms, 0) === 'direct';
  if (seen === 'carried')
    return said === 'carried' || (isEarly && (isNews(story, sites, ms, true) || isMisled || isTcpOut()));
  if (seen === 'direct') return own.some(({ traffic }) => traffic === 'direct');
  return (
    timeline.age(ms) <= DETECTION_S ||
    isNews(story, sites, ms) ||
    own.some(({ traffic }) => traffic === 'refused' || traffic === 'failed')
  );
}

/** The times at which each host's rules have changed. */
export type Passes = ReadonlyMap<Site, readonly number[]>;

/** From the agents' own output, which outlives a restore. */
export function passesOf({ lab }: Cluster): Passes {
  const of = (site: Site) => {
    const { directory } = lab.host(site);
    return readdirSync(directory)
      .filter((name) => name.endsWith('.log'))
      .flatMap((name) => [...readFileSync(join(directory, name), 'utf8').matchAll(PASS)])
      .map(([, time = '']) => Date.parse(time));
  };
  return new Map(SITES.map((site) => [site, of(site)]));
}

/** An answer follows the agent's decision. A starved host needs seconds to bring it into the kernel. */
const isBeforePass = ({ workload, ms }: Said, passes: Passes): boolean =>
  workload.services.some(({ entry }) => passes.get(entry)?.some((at) => at > ms && at - ms < PASS_MS));

export const contradictions = (answers: readonly Said[], story: Story, passes: Passes): string[] =>
  answers.flatMap((said) =>
    PLANES.filter((plane) => !agrees(said, plane, story) && !isBeforePass(said, passes)).map(
      (plane) =>
        `${story.when(said.ms)}: ${said.question} says ${said.claims.map(claimText).join() || 'carried'} of ${said.workload.name}; ` +
        `its ${plane} was ${story.timeline(said.workload, plane).at(said.ms, 0)}`,
    ),
  );

/** Agents before 1.8 give no verdict. */
const verdictIn = (answer: unknown) => (answer as { verdict?: Claim } | undefined)?.verdict;

/** The console's question. */
async function askMap({ call, ids }: Cluster, { name, entry }: Service, through: Site, query = '') {
  const path = `/v1/timeline/observations${query}`;
  const { observations } = await call<Answer<'GET /v1/timeline/observations'>>(
    through,
    'GET',
    path,
    undefined,
    entry,
  );
  const row = observations.find(({ id }) => id === ids[name]);
  if (row === undefined && query === '') throw new Error(`${entry} does not know ${name} yet`);
  const protocols = row?.state === 'degraded' ? 'non_tcp' : 'all';
  return claimsOf(verdictIn(row) ?? (row?.traffic && { traffic: row.traffic, protocols }));
}

/** Each entry knows its own service, so a question to the API takes the answers of all services on the way. */
const alongWay = async ({ services }: Workload, ask: (service: Service) => Promise<readonly Claim[]>) =>
  (await Promise.all(services.map(ask))).flat();

/** Asks about the present until `isOver`. An agent that is down gives no answer. */
export async function askThen(cluster: Cluster, isOver: () => boolean): Promise<Said[]> {
  const answers: Said[] = [];
  const questions = {
    'the map, then,': (service: Service) => askMap(cluster, service, service.entry),
    'services get, then,': async ({ name, entry }: Service) => {
      const verdict = verdictIn(await cluster.call(entry, 'GET', `/v1/services/${cluster.ids[name]}`));
      if (verdict === undefined) throw new Error('no verdict');
      return claimsOf(verdict);
    },
  };
  while (!isOver())
    for (const [question, ask] of Object.entries(questions))
      for (const workload of WORKLOADS) {
        const ms = Date.now();
        const claims = await alongWay(workload, ask).catch(() => undefined);
        if (claims && Date.now() - ms < 500) answers.push({ question, workload, ms, claims });
        await sleep(250);
      }
  return answers;
}

/** The last steady moment of each stretch of one fate, where a late or missed change shows. */
function momentsOf(story: Story, workload: Workload): number[] {
  const fatesAt = (ms: number) => PLANES.map((plane) => story.timeline(workload, plane).at(ms, MARGIN_S));
  const moments: number[] = [];
  for (let ms = story.began + 500; ms < story.ended; ms += 1_000)
    if (fatesAt(ms).some((fate, plane) => fate !== undefined && fate !== fatesAt(ms + 1_000)[plane]))
      moments.push(ms);
  return moments.filter((ms) => !isLost(story, sitesOf(workload), ms)).slice(0, MOMENTS);
}

const periodsOf = async ({ call }: Cluster, site: Site, name: string, since: number, through = site) =>
  (
    await call<Answer<'GET /v1/history'>>(
      through,
      'GET',
      `/v1/history?of=${name}&since=${isoTime(since)}`,
      undefined,
      site,
    )
  ).periods;

/** The questions of the API about a past moment. Each goes to the entry, directly or through the head office. */
function pastQuestions(cluster: Cluster, story: Story, ms: number, through: (service: Service) => Site) {
  const at = isoTime(ms);
  const get = <T>(service: Service, path: string) =>
    cluster.call<T>(through(service), 'GET', path, undefined, service.entry);
  const own = ({ name }: Service, periods: readonly Period[]) =>
    periods.filter(({ service }) => service === name).filter(covers(ms));
  const history = (since: number) => async (service: Service) =>
    own(service, await periodsOf(cluster, service.entry, service.name, since, through(service)));
  return {
    'history since the start': history(0),
    'history since a little earlier': history((story.began + 3 * ms) / 4),
    'history since that moment': history(ms),
    'status --at': async (service: Service) =>
      own(service, (await get<Answer<'GET /v1/problems'>>(service, `/v1/problems?at=${at}`)).periods),
    'which --at': async (service: Service) => {
      const { from, to } = workloadOf(service.name);
      const path = `/v1/which?address=${to[0]}&from=${from[0]}&at=${at}`;
      const answer = await get<Answer<'GET /v1/which'>>(service, path);
      return answer.past?.route ? claimsOf(verdictIn(answer) ?? answer.period) : [NO_ROUTE];
    },
    'the map': (service: Service) => askMap(cluster, service, through(service), `?at=${at}`),
  };
}

/** The command must find the whole way by itself, through the hub too. */
async function askCommand({ arctic }: Cluster, workload: Workload, ms: number): Promise<Said> {
  const { from, to, services } = workload;
  const line = [
    'which',
    to[0],
    '--from',
    from[0],
    '--at',
    isoTime(ms),
    '--peer',
    services[0].entry,
    '--json',
  ];
  const { stdout, stderr } = await arctic('hq', ...line);
  if (stdout === '') throw new Error(`arctic ${line.join(' ')}: ${stderr}`);
  const answer = JSON.parse(stdout);
  return {
    question: 'the command which --at',
    workload,
    ms,
    claims: answer.past.route ? claimsOf(verdictIn(answer) ?? answer.period) : [NO_ROUTE],
  };
}

export async function askLater(cluster: Cluster, story: Story) {
  const answers: Said[] = [];
  const differences: string[] = [];
  for (const workload of WORKLOADS)
    for (const [turn, ms] of momentsOf(story, workload).entries()) {
      const questions = pastQuestions(cluster, story, ms, ({ entry }) => (turn % 2 === 0 ? entry : 'hq'));
      const lists = new Map<string, string>();
      for (const [question, ask] of Object.entries(questions)) {
        const claims = await alongWay(workload, ask);
        answers.push({ question, workload, ms, claims });
        if (/^(history|status)/.test(question)) lists.set(claims.map(claimText).sort().join(), question);
      }
      if (lists.size > 1)
        differences.push(
          `${story.when(ms)}: of ${workload.name}, ${[...lists].map(([list, question]) => `${question} says [${list}]`).join(', but ')}`,
        );
      if (workload.services.length > 1 || turn % 4 === 1)
        answers.push(await askCommand(cluster, workload, ms));
    }
  return { answers, differences };
}

/** A period of counted traffic needs such traffic near its beginning and its end, and the audit report has the same periods. */
export async function unfoundedPeriods(cluster: Cluster, story: Story): Promise<string[]> {
  const wrong: string[] = [];
  for (const site of SITES) {
    const since = isoTime(story.began);
    const { stdout } = await cluster.arctic(site, 'audit', 'export', '--annotate', '--since', since);
    const rows = stdout.split('\n').filter((row) => /"traffic\.\w+"/.test(row));
    for (const { name } of SERVICES) {
      const periods = await periodsOf(cluster, site, name, story.began);
      const reported = rows.filter((row) => row.includes(`"service ${name}: `));
      const has = ({ from, traffic }: Period) =>
        reported.some((row) => row.includes(utcText(from)) && row.includes(`"traffic.${traffic}"`));
      const listed = periods.filter(({ cause }) => cause !== 'no_route');
      if (reported.length !== listed.length || !listed.every(has))
        wrong.push(
          `the report of ${site} has ${reported.length} periods of ${name}, and history has ${listed.length}`,
        );
      for (const period of periods.filter(({ counted }) => counted !== undefined)) {
        const [from, until] = [Date.parse(period.from), Date.parse(period.until ?? isoTime(story.ended))];
        // An exit hears only after the outage that the entry has reset a client.
        const lagMs =
          period.traffic === 'failed' && period.counted?.side === 'exit' ? OUTAGE_MS : COUNT_LAG_MS;
        const isSeen = (ms: number) =>
          isLost(story, [site], ms) ||
          between(story.notes(workloadOf(name)), ms - lagMs, ms + COUNT_LAG_MS).some(({ kind, words }) =>
            period.traffic === 'direct'
              ? kind === 'clear'
              : /blocked|reset|stalled/.test(words[0] ?? '') || (kind === 'calls' && words[0] !== words[2]),
          );
        if (until < from || !isSeen(from) || !isSeen(until))
          wrong.push(
            `${story.when(from)} to ${story.when(until)}: ${site} says ${claimText(period)} of ${name}, unseen: ${period.detail}`,
          );
      }
    }
  }
  return wrong;
}

/** No rule matches while no agent runs. */
export async function matchesWithoutAgent({ call }: Cluster, story: Story): Promise<string[]> {
  const { effects, when } = story;
  const wrong: string[] = [];
  for (const { effect, from } of effects) {
    const [how, site] = effect.split(' ') as [string, Site];
    if ((how !== 'stopped' && how !== 'killed') || isLost(story, [site], from)) continue;
    const ms = from + 2_500;
    if (!(await call<Answer<'GET /v1/drift'>>(site, 'GET', `/v1/drift?at=${isoTime(ms)}`)).drift)
      wrong.push(`${when(ms)}: drift says matched on ${site}`);
  }
  return wrong;
}

export async function wrongClients({ call, ids }: Cluster, { effects }: Story): Promise<string[]> {
  const wrong: string[] = [];
  // The tunnel counts a packet before the kernel refuses it.
  const claimed = effects.some(({ effect }) => effect.startsWith('intruded')) ? CLOSED.flat() : [];
  for (const { name, entry, exits } of SERVICES)
    for (const site of [entry, ...exits]) {
      const { rows } = await call<Answer<'GET /v1/usage'>>(
        site,
        'GET',
        `/v1/usage?by=client&since=1h&service=${ids[name]}`,
      );
      for (const { key } of rows)
        if (key !== null && ![...workloadOf(name).from, ...claimed].includes(key))
          wrong.push(`usage on ${site} bills ${name} to ${key}`);
    }
  return wrong;
}
