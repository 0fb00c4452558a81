/** The figures that no change may worsen, and the labs in which they are measured. */
import type { LinkOptions } from '../../lab/lab.ts';
import { CLASS_LOADS } from '../lines/classes.ts';
import { LINES, vehicle } from '../lines/kinds.ts';
import { PROGRAMS } from '../lines/programs.ts';
import { createSites, type Sites, UNLIMITED } from '../lines/sites.ts';
import { call, download, LOADS, sparse, together, type Work } from '../lines/works.ts';
import { PAIRS, type Pair } from '../uplinks/pairs.ts';
import { both } from '../uplinks/ways.ts';
import { WORKS as UPLINK_WORKS } from '../uplinks/works.ts';
import { HOST_WORKS } from './host-works.ts';
import type { Better } from './verdict.ts';

export interface Row {
  readonly name: string;
  readonly work: Work;
  /** By the names that the work gives them. */
  readonly figures: Readonly<Record<string, Better>>;
}

export interface Scene {
  create(program: string): Promise<Sites>;
  /** The part of a small machine that both labs need at once. At 1 the scene runs alone, and its labs take turns. */
  readonly share: number;
  readonly rounds: number;
  readonly seconds: number;
  readonly rows: readonly Row[];
}

/** Two cores emulate this much for each of two labs, with time to spare. */
const MACHINE_MBIT = 110;
const PLAYOUT_MS = 60;

const RATE = { 'down, Mbit/s': 'more' } as const;
const TIME = { 'time, s': 'less' } as const;
const COUNT = { 'per second': 'more' } as const;
const SHARE = { 'share of the one': 'more' } as const;

function known<T>(all: Readonly<Record<string, T>>, name: string): T {
  const found = all[name];
  if (found === undefined) throw new RangeError(`the benchmarks have no ${name}`);
  return found;
}

const WORKS: Readonly<Record<string, Work>> = {
  ...UPLINK_WORKS,
  ...LOADS,
  ...CLASS_LOADS,
  ...PROGRAMS,
  ...HOST_WORKS,
  delay: {
    title: '1 download, a call and a terminal',
    run: (sites, seconds) => together(download(sites, 1, seconds), sparse(sites, seconds)),
  },
  voice: {
    title: 'a call',
    async run(sites, seconds) {
      const { times, loss } = await call(sites, seconds);
      const inTime = times.filter((ms) => ms <= 2 * sites.link.delayMs + PLAYOUT_MS);
      return { 'in time, %': ((100 - loss) * inTime.length) / Math.max(times.length, 1) };
    },
  },
};

type Figures = Readonly<Record<string, Row['figures']>>;
const rowsOf = (figures: Figures): Row[] =>
  Object.entries(figures).map(([name, its]) => ({ name, work: known(WORKS, name), figures: its }));

const onLine = (link: LinkOptions, figures: Figures, way = 'auto', seconds = 8): Scene => ({
  create: (program) => createSites(way, link, program),
  share: Math.min(link.rateMbit / MACHINE_MBIT, 1),
  rounds: 3,
  seconds,
  rows: rowsOf(figures),
});

const onPair = (pair: Pair, figures: Figures): Scene => ({
  ...onLine({ ...pair[0], rateMbit: pair[0].rateMbit + pair[1].rateMbit }, figures, 'auto', 6),
  create: (program) => both(pair, 'auto', [], program),
});

const line = (name: string): LinkOptions => known(LINES, name);
const LOADED = { ...RATE, 'bytes per byte': 'less', 'call p50, ms': 'less' } as const;
const DOWNLOADS = { one: RATE, eight: LOADED };
const BESIDE_NEIGHBOUR = { eight: LOADED, neighbour: { 'neighbour, Mbit/s': 'more' } } as const;
const lossy = (rateMbit: number, lossPercent: number) => ({
  rateMbit,
  delayMs: 50,
  lossPercent,
  queueMs: 50,
});

/** Scenes start in this order, while their shares add up to at most 1. */
export const SCENES: Readonly<Record<string, Scene>> = {
  clean: {
    create: (program) => createSites('tcp', UNLIMITED, program),
    share: 1,
    rounds: 7,
    seconds: 0.7,
    rows: rowsOf({
      one: RATE,
      requests: COUNT,
      connections: COUNT,
      'small-datagrams': COUNT,
      'large-datagrams': COUNT,
    }),
  },
  agent: {
    create: (program) => createSites('auto', UNLIMITED, program),
    share: 1,
    rounds: 3,
    seconds: 2,
    rows: rowsOf({ changes: TIME, routes: TIME }),
  },
  start: onLine(lossy(200, 1), { one: RATE }, 'tcp', 4),
  ocean: onLine(line('ocean'), { one: RATE }, 'auto', 5),
  dsl: onLine(line('dsl'), { delay: { ...RATE, 'call p50, ms': 'less' }, eight: LOADED }),
  clients: onLine(line('dsl'), { clients: SHARE, 'beside-low': SHARE }),
  policed: onLine(line('policed'), BESIDE_NEIGHBOUR),
  vehicle: onLine(vehicle(1, { delayMs: 30, queueMs: 800 }), DOWNLOADS),
  thin: onLine(line('thin'), { rest: { 'CPU, % of a core': 'less' }, eight: LOADED }),
  shallow: onLine(line('shallow'), BESIDE_NEIGHBOUR),
  long: onLine(line('long'), { page: TIME, rsync: TIME, git: TIME, scp: TIME }),
  leo: onLine(line('leo'), DOWNLOADS),
  geo: onLine(line('geo'), DOWNLOADS),
  lte: onLine(line('lte'), DOWNLOADS),
  lossy: onLine(lossy(20, 2), { voice: { 'in time, %': 'more' }, http3: TIME }),
  'kcp-5': onLine(lossy(25, 5), { one: RATE }, 'kcp', 4),
  'kcp-15': onLine(lossy(25, 15), { one: RATE }, 'kcp', 4),
  uploads: onLine(
    { rateMbit: 30, delayMs: 15, queueMs: 200 },
    {
      queries: { 'both directions, kB': 'less' },
      memory: { 'agent, MB': 'less', 'socket buffers, MB': 'less' },
    },
    'auto',
    5,
  ),
  uplinks: onPair(known(PAIRS, 'equal'), {
    one: RATE,
    eight: RATE,
    'first-dies': { 'pause of the download, s': 'less' },
  }),
  'api-port': onLine({ rateMbit: 20, delayMs: 30, queueMs: 200 }, { eight: LOADED }, 'api-port'),
};
