/** The witnesses: the clients' own records, and a capture on every line. Neither asks an agent. */
import { join } from 'node:path';
import { type Lab, ROOT } from '../../../ops/lab/lab.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import type { Fate, Plan, Plane, Span, Witnessed, Workload } from '../../cluster/contract.ts';
import { addressesAt } from '../../cluster/plan.ts';
import { instant } from '../../cluster/spans.ts';
import { eventually } from '../scenes/cluster.ts';

/** A line of traffic.py or capture.py. */
interface Note {
  readonly ms: number;
  readonly kind: string;
  readonly words: readonly string[];
}

/** Their services keep the source. No direct packet passes the shop's NAT, so their servers hear only carried ones. */
export const KEEPING = ['tills', 'stock'];

const python = (name: string) => ['python3', '-S', join(ROOT, 'test/e2e/cluster', name)];

/** The clients name the exit in place of `carried`. */
function fateOfSecond(notes: readonly Note[], plane: Plane): { fate: Fate; exit?: string } | undefined {
  if (notes.some(({ kind, words }) => kind === 'clear' && words[0] === (plane === 'tcp' ? 'syn' : 'udp')))
    return { fate: 'direct' };
  const ways = new Set(
    notes.flatMap(({ kind, words }) => (kind === (plane === 'tcp' ? 'probe' : 'calls') ? words : [])),
  );
  const [way] = ways;
  if (way === undefined) return undefined;
  if (!ways.has('blocked') && !ways.has('direct'))
    return { fate: 'carried', ...(ways.size === 1 && { exit: way }) };
  return { fate: ways.size === 1 && way === 'blocked' ? 'blocked' : 'mixed' };
}

function fatesOf(notes: readonly Note[], plane: Plane): Witnessed['fates'][Plane] {
  const spans: { from: number; until: number; fate: Fate; exit?: string }[] = [];
  for (const [from, own] of Map.groupBy(notes, ({ ms }) => ms - (ms % 1_000))) {
    const [found, last] = [fateOfSecond(own, plane), spans.at(-1)];
    if (found === undefined) continue;
    if (last?.until === from && last.fate === found.fate && last.exit === found.exit) last.until += 1_000;
    else spans.push({ from, until: from + 1_000, ...found });
  }
  return spans;
}

function witnessedIn(notes: readonly Note[]): Witnessed {
  const byKind = Map.groupBy(notes, ({ kind }) => kind);
  const of = (kind: string) => byKind.get(kind) ?? [];
  const sum = (index: number) => of('bytes').reduce((all, { words }) => all + Number(words[index]), 0);
  const stallOf = ({ ms, words: [name] }: Note): Span => ({
    from: ms,
    until: of('waited').find(({ words }) => words[0] === name)?.ms ?? Date.now(),
  });
  return {
    fates: { tcp: fatesOf(notes, 'tcp'), udp: fatesOf(notes, 'udp') },
    readable: of('clear').map(({ ms }) => instant(ms)),
    resets: of('reset').map(({ ms }) => ms),
    stalls: of('waits').map(stallOf),
    wrong: of('wrong').map(({ ms, words }) => ({ ms, text: words.join(' ') })),
    carriedBytes: { least: sum(0), most: sum(1) },
  };
}

export async function startWitness(lab: Lab, plan: Plan): Promise<(workload: Workload) => Witnessed> {
  const { sites, workloads } = plan;
  const capture = lab.spawn('core', [...python('capture.py'), ...workloads.flatMap(({ to }) => to)]);
  await eventually('the capture starts', async () => capture.output().includes('ready'));
  const exits = Object.fromEntries(
    sites.flatMap((site) => addressesAt(plan, site, 1).map((one) => [one, site])),
  );
  const kept = Object.fromEntries(
    workloads
      .filter(({ name }) => plan.vlans !== undefined || KEEPING.includes(name))
      .map(({ port, from, servers }) => [port, { clients: from, exit: servers[0] }]),
  );
  const run = (site: string) => {
    const clients = workloads.filter(({ services }) => services[0].entry === site);
    const servers = workloads.filter((one) => one.servers.includes(site));
    return lab.spawn(lanHostOf(sites, site), [
      ...python('traffic.py'),
      JSON.stringify({ exits, kept, clients, servers }),
    ]);
  };
  const programs = sites.map(run);
  await eventually('the servers start', async () => programs.every((one) => one.output().includes('ready')));
  for (const program of programs) program.kill('SIGUSR1');
  const sources = [capture, ...programs].map((program) => ({ program, read: 0 }));
  const byPort = new Map(workloads.map(({ port }) => [String(port), [] as Note[]]));
  return ({ port }) => {
    for (const source of sources) {
      const output = source.program.output();
      if (!source.program.running) throw new Error(`a witness has ended:\n${output.slice(-2_000)}`);
      const end = output.lastIndexOf('\n') + 1;
      for (const line of output.slice(source.read, end).split('\n')) {
        const [ms, own = '', kind = '', ...words] = line.split(' ');
        byPort.get(own)?.push({ ms: Number(ms), kind, words });
      }
      source.read = end;
    }
    return witnessedIn(byPort.get(String(port))?.sort((a, b) => a.ms - b.ms) ?? []);
  };
}
