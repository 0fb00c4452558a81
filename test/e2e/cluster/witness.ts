/** The witnesses: the clients' own records, and a capture on every line. Neither asks an agent. */
import { join } from 'node:path';
import { groupBy } from '../../../events/group-by.ts';
import { type Lab, ROOT } from '../../../ops/lab/lab.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import { eventually } from '../scenes/cluster.ts';
import { addressesAt, SITES, type Site, WORKLOADS, type Workload } from './plan.ts';

/** A line of traffic.py or capture.py. */
export interface Note {
  readonly ms: number;
  readonly kind: string;
  readonly words: readonly string[];
}

export type Fate = 'carried' | 'direct' | 'blocked';
export type Plane = 'tcp' | 'udp';
export const PLANES: readonly Plane[] = ['tcp', 'udp'];

export type Witness = Awaited<ReturnType<typeof startWitness>>;

const SLOW_PROBE_MS = 700;

const python = (name: string) => ['python3', '-S', join(ROOT, 'test/e2e/cluster', name)];

export async function startWitness(lab: Lab) {
  const capture = lab.spawn('core', [...python('capture.py'), ...WORKLOADS.flatMap(({ to }) => to)]);
  await eventually('the capture starts', async () => capture.output().includes('ready'));
  const exits = SITES.flatMap((site) => addressesAt(site, 1));
  const run = (site: Site) => {
    const clients = WORKLOADS.filter(({ services }) => services[0].entry === site);
    const servers = WORKLOADS.filter((one) => one.servers.includes(site));
    const plan = JSON.stringify({ exits, clients, servers });
    return lab.spawn(lanHostOf(SITES, site), [...python('traffic.py'), plan]);
  };
  const programs = [capture, ...SITES.map(run)];
  return {
    /** The notes so far about each workload, oldest first. */
    read(): (workload: Workload) => readonly Note[] {
      const byPort = new Map(WORKLOADS.map(({ port }) => [String(port), [] as Note[]]));
      for (const program of programs) {
        if (!program.running) throw new Error(`a witness has ended:\n${program.output().slice(-2_000)}`);
        for (const line of program.output().split('\n').slice(0, -1)) {
          const [ms, port = '', kind = '', ...words] = line.split(' ');
          byPort.get(port)?.push({ ms: Number(ms), kind, words });
        }
      }
      for (const notes of byPort.values()) notes.sort((a, b) => a.ms - b.ms);
      return ({ port }) => byPort.get(String(port)) ?? [];
    },
  };
}

export const between = (notes: readonly Note[], from: number, until: number): readonly Note[] =>
  notes.filter(({ ms }) => ms >= from && ms < until);

function fateOfSecond(notes: readonly Note[], plane: Plane): Fate | undefined {
  if (notes.some(({ kind, words }) => kind === 'clear' && words[0] === (plane === 'tcp' ? 'syn' : 'udp')))
    return 'direct';
  const fates = notes.flatMap(({ kind, words: [first, second, all] }) => {
    // A probe is dated by its beginning, so one that has waited for its answer says little.
    if (plane === 'tcp')
      return kind !== 'probe'
        ? []
        : [first === 'carried' && Number(second) > SLOW_PROBE_MS ? 'mixed' : first];
    if (kind !== 'calls') return [];
    return [first === all ? 'carried' : first === '0' && second === '0' ? 'blocked' : 'mixed'];
  });
  return (['carried', 'blocked'] as const).find(
    (fate) => fates.length > 0 && fates.every((one) => one === fate),
  );
}

/** The fate of a workload's new connections or calls in each second since `from`; undefined in a second with several. */
export function timelineOf(notes: readonly Note[], plane: Plane, from: number) {
  const indexOf = (ms: number) => Math.floor((ms - from) / 1_000);
  const seconds = groupBy(notes, ({ ms }) => indexOf(ms));
  const length = indexOf(notes.at(-1)?.ms ?? from);
  const fates = Array.from({ length }, (_, second) => fateOfSecond(seconds.get(second) ?? [], plane));
  return {
    /** Undefined unless the fate is the same for `margin` seconds on both sides. */
    at(ms: number, margin: number): Fate | undefined {
      const index = indexOf(ms);
      for (let near = index - margin; near <= index + margin; near++)
        if (fates[near] !== fates[index]) return undefined;
      return fates[index];
    },
    /** The seconds for which the fate at this moment has lasted. */
    age(ms: number): number {
      const index = indexOf(ms);
      return index - fates.slice(0, index).findLastIndex((fate) => fate !== fates[index]);
    },
    /** One character a second: carried `.`, direct `D`, blocked `x`. */
    text: () =>
      fates.map((fate) => ({ carried: '.', direct: 'D', blocked: 'x', none: '~' })[fate ?? 'none']).join(''),
  };
}
