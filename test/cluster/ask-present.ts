/** Asks the agents about the present while a schedule plays. It judges nothing. */
import type { Answer } from '../../cli/answers.ts';
import { storyNow } from './ask-story.ts';
import type { Cluster, Site, Workload } from './contract.ts';
import { enteringAt, HUB, workloadOf } from './plan.ts';
import type { Asked, Claim, Present, Said, Told } from './record.ts';
import { call } from './world.ts';

type Verdict = NonNullable<Answer<'GET /v1/which'>['verdict']>;
type Fault = Pick<Verdict['faults'][number], 'traffic' | 'protocols' | 'tcp_only' | 'cause' | 'counted'>;

export const claimOf = ({ traffic, protocols, tcp_only, cause, counted }: Fault): Claim => ({
  traffic,
  protocols: tcp_only ? 'tcp' : protocols,
  cause,
  ...(counted && { isCounted: true }),
});

/** The answer does not know the service. */
const absent = (service: string) => ({
  service,
  claims: [{ traffic: 'none', protocols: 'all', cause: 'no_service' }],
});

/** Also of the deleted services with that name, which come first. */
export const idsOf = ({ ids, formerIds }: Cluster, name: string): string[] => [
  ...(formerIds?.[name] ?? []),
  ids[name] as string,
];

/** Leaves out the faults of hubs, which their own entries report. */
export function saidIn({ siteOfPeer }: Cluster, service: string, verdict: Verdict | undefined) {
  if (verdict === undefined) return absent(service);
  const exit = siteOfPeer.get(verdict.exits?.tcp ?? '');
  const claims = verdict.faults.filter(({ hub }) => !hub).map(claimOf);
  if (claims.length === 0 && verdict.traffic !== 'carried' && verdict.faults.length === 0)
    claims.push({ traffic: verdict.traffic, protocols: verdict.protocols, cause: 'none' });
  return { service, claims, ...(exit && { exit }) };
}

/** `which` names another service while the usual one is deleted. */
export function saidByWhich(
  cluster: Cluster,
  usual: string,
  { past, now, verdict }: Answer<'GET /v1/which'>,
) {
  const { service_id: id } = (past ?? now).route ?? {};
  return saidIn(cluster, usual, id === undefined || idsOf(cluster, usual).includes(id) ? verdict : undefined);
}

/** A peer that has yet to answer a starting agent is as unreachable as one that fell silent. */
export const alarmOf = ({ code, subject }: { code: string; subject?: string | null }): string =>
  `${code === 'peer-pending' ? 'peer-unreachable' : code} ${subject ?? ''}`.trim();

type Findings = readonly { code: string; severity: string; subject?: string | null }[];
const shownIn = (findings: Findings) => findings.filter(({ severity }) => severity !== 'info').map(alarmOf);

export const shownAt = async (cluster: Cluster, site: Site): Promise<string[]> =>
  shownIn(
    (await call<Answer<'GET /v1/cluster/status'>>(cluster, site, 'GET', '/v1/cluster/status')).conditions,
  );

export const whichPath = ({ from, to }: Workload): string => `/v1/which?address=${to[0]}&from=${from[0]}`;

function samplesOf(text: string, metric: string): Record<string, string>[] {
  return [...text.matchAll(new RegExp(`^${metric}\\{(.*)\\} (\\S+)$`, 'gm'))]
    .filter(([, , value]) => Number(value) > 0)
    .map(([, labels = '', value = '']) => ({
      ...Object.fromEntries([...labels.matchAll(/(\w+)="([^"]*)"/g)].map(([, name, one]) => [name, one])),
      value,
    }));
}

interface Found {
  readonly verdicts?: readonly Omit<Said, keyof Asked>[];
  readonly shown?: readonly string[];
  readonly story?: Omit<Told, keyof Asked>;
  readonly probe?: { readonly isReady: boolean; readonly hasExits: boolean };
}

type Question = (cluster: Cluster, site: Site, turn: number) => Promise<Found>;

const namesAt = ({ plan }: Cluster, site: Site) => enteringAt(plan, site).map(({ name }) => name);

const OF_HOST: Readonly<Record<string, Question>> = {
  status: async (cluster, site) => ({ shown: await shownAt(cluster, site) }),
  async readyz(cluster, site) {
    const { status, text } = await cluster.request(site, 'GET', '/readyz?exits=true');
    const { checks }: Answer<'GET /readyz'> = JSON.parse(text);
    const isReady = checks.every(({ name, ok }) => ok || name === 'exits');
    return { probe: { isReady, hasExits: isReady ? status === 200 : checks.at(-1)?.ok === true } };
  },
  async metrics(cluster, site) {
    const { status, text } = await cluster.request(site, 'GET', '/metrics');
    if (status !== 200) throw new Error(`${status} ${text}`);
    const samples = samplesOf(text, 'arctic_service_verdict');
    const verdicts = namesAt(cluster, site).map((service) => {
      const own = samples.filter(({ name }) => name === service);
      const [{ traffic = '', protocols = '', cause = '', tcp_only, value } = {}] = own;
      if (own.length === 0) return absent(service);
      if (own.length !== 1 || value !== '1')
        throw new Error(`${own.length} verdicts on ${service}: ${value}`);
      const claim = { traffic, protocols: tcp_only === 'true' ? 'tcp' : protocols, cause };
      return { service, claims: traffic === 'carried' ? [] : [claim], isBrief: true };
    });
    return { verdicts, shown: shownIn(samplesOf(text, 'arctic_condition') as unknown as Findings) };
  },
};

const OF_ENTRY: Readonly<Record<string, Question>> = {
  async services(cluster, site) {
    const { services } = await call<Answer<'GET /v1/services'>>(cluster, site, 'GET', '/v1/services');
    const of = (name: string) => saidIn(cluster, name, services.find((one) => one.name === name)?.verdict);
    return { verdicts: namesAt(cluster, site).map(of) };
  },
  async which(cluster, site, turn) {
    const names = namesAt(cluster, site);
    const name = names[turn % names.length] as string;
    const ask = async (service: string, workload: Workload) =>
      saidByWhich(cluster, service, await call(cluster, site, 'GET', whichPath(workload)));
    const toVlans = cluster.plan.workloads.filter(
      ({ toVlan, services }) => toVlan && services[0].entry === site,
    );
    return {
      verdicts: await Promise.all([
        ask(name, workloadOf(cluster.plan, name)),
        ...toVlans.map(async (one) => ({ ...(await ask(one.services[0].name, one)), workload: one.name })),
      ]),
    };
  },
  async map(cluster, site) {
    const path = '/v1/timeline/observations';
    const { observations } = await call<Answer<'GET /v1/timeline/observations'>>(cluster, site, 'GET', path);
    const of = (name: string) =>
      saidIn(cluster, name, observations.find(({ id }) => idsOf(cluster, name).includes(id))?.verdict);
    return { verdicts: namesAt(cluster, site).map(of) };
  },
};

/** The other areas describe the machine that runs the test. `drift` also shows a change that a pass is about to apply. */
const DOCTOR_AREAS = ['peers', 'services', 'reconcilers'];

const doctor: Question = async (cluster, site) => {
  const { stdout } = await cluster.arctic(site, 'doctor', '--json');
  const findings: (Findings[number] & { area: string })[] = JSON.parse(stdout).findings;
  if (findings.some(({ code }) => code === 'agent-silent')) throw new Error('the agent is silent');
  return { shown: shownIn(findings.filter(({ area }) => DOCTOR_AREAS.includes(area))) };
};

/** The least pause between two runs of `status`, which asks every member. */
const STORY_MS = 15_000;

export interface Pace {
  /** The least pause between two questions to one site. It grows while nothing happens. */
  readonly askMs: number;
  /** The same between two runs of `doctor` in the cluster. Without it, `doctor` is not run. */
  readonly doctorMs?: number;
}

export function createAsker(cluster: Cluster, { askMs, doctorMs }: Pace) {
  const { plan, now, sleep } = cluster;
  const present: Present = { stories: [], verdicts: [], alarms: [], probes: [], unanswered: [] };
  let [isOver, edgeAt] = [false, now()];
  const sleepers = new Set<() => void>();

  async function ask(site: Site, question: string, how: Question, turn = 0): Promise<void> {
    const from = now();
    const found: Found | Error = await how(cluster, site, turn).catch((error) => new Error(error));
    const asked = { question, site, from, until: now() };
    if (found instanceof Error) {
      present.unanswered.push({ ...asked, error: found.message.slice(0, 200) });
      return;
    }
    present.verdicts.push(...(found.verdicts ?? []).map((one) => ({ ...asked, ...one })));
    if (found.shown) present.alarms.push({ ...asked, shown: found.shown });
    if (found.story) present.stories?.push({ ...asked, ...found.story });
    if (found.probe) present.probes.push({ ...asked, ...found.probe });
  }

  /** A quiet day costs as many questions as a busy minute. */
  async function pause(ms: number): Promise<void> {
    const more = (now() - edgeAt) / 4 - 4 * ms - 10_000;
    await sleep(ms);
    if (more > 0 && !isOver)
      await new Promise<void>((wake) => {
        sleepers.add(wake);
        void sleep(more).then(wake);
      });
  }

  function wakeAll(): void {
    edgeAt = now();
    for (const wake of sleepers) wake();
    sleepers.clear();
  }

  const questionsAt = (site: Site) =>
    Object.entries({ ...OF_HOST, ...(namesAt(cluster, site).length > 0 && OF_ENTRY) });

  async function watch(site: Site): Promise<void> {
    const questions = questionsAt(site);
    for (let turn = 0; !isOver; turn += 1) {
      const [question, how] = questions[turn % questions.length] as [string, Question];
      await ask(site, question, how, Math.floor(turn / questions.length));
      await pause(askMs);
    }
  }

  async function examine(ms: number): Promise<void> {
    const entries = plan.sites.filter((site) => namesAt(cluster, site).length > 0);
    for (let turn = 0; !isOver; turn += 1) {
      await ask(entries[turn % entries.length] as Site, 'doctor', doctor);
      for (let left = ms; left > 0 && !isOver; left -= askMs) await pause(askMs);
    }
  }

  async function follow(): Promise<void> {
    while (!isOver) {
      await ask(HUB, 'the command status', async () => ({ story: await storyNow(cluster) }));
      for (let left = STORY_MS; left > 0 && !isOver; left -= askMs) await pause(Math.min(askMs, left));
    }
  }

  const loops = [...plan.sites.map(watch), follow(), ...(doctorMs === undefined ? [] : [examine(doctorMs)])];
  return {
    onEdge: wakeAll,
    /** Ends with every question to every site. */
    async stop(): Promise<Present> {
      isOver = true;
      wakeAll();
      await Promise.all(loops);
      for (const site of plan.sites) for (const [name, how] of questionsAt(site)) await ask(site, name, how);
      return present;
    },
  };
}
