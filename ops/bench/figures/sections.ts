/** The tables of performance.md, each with the benchmark that measures it. */
import { markdown } from '../lines/tables.ts';
import { median } from '../statistics.ts';

/** The rounds of one figure. Throws if the benchmark has recorded none. */
export type Read = (row: string, by: string, figure: string) => readonly number[];

export interface Section {
  /** A file of ops/bench, and its options. */
  readonly command: string;
  readonly write: (read: Read) => string;
  /** Replaces the text of this file in ops/docs, and not a part of the page. */
  readonly file?: string;
}

const show = (value: number): string =>
  Number.isFinite(value) ? value.toLocaleString('en', { maximumSignificantDigits: value < 1 ? 2 : 3 }) : '-';
const cell = (read: Read, row: string, by: string, figure: string): string =>
  show(median(read(row, by, figure)));
const pairs = Object.entries<string>;

const PROGRAMS = {
  page: 'Web page of 40 objects over HTTP/2, s',
  short: 'Short HTTPS request, s',
  rsync: 'rsync of 300 small files, s',
  scp: 'scp of 30 MB, s',
  http3: 'HTTP/3 download of 10 MB, s',
  queries: '100 small queries, s',
  keys: 'SSH keystroke RTT during a download (p95), ms',
  call: 'VoIP RTT during an upload (p95), ms',
};
const PROGRAM_LINES = {
  clean: 'Fiber: 100 Mbit/s, 30 ms RTT, no loss',
  long: 'Long distance: 50 Mbit/s, 150 ms RTT, 1% loss',
  leo: 'Low orbit: 48 to 80 Mbit/s, 45 ms RTT, 0.5% loss',
};

function programRow(read: Read, line: string, work: string): readonly string[] {
  const [row, ways] = [`${line} ${work}`, ['cubic', 'bbr', 'wireguard', 'auto']];
  const values = ways.map((way) => median(read(row, way, /keys|call/.test(work) ? 'p95, ms' : 'time, s')));
  return ways.map((way, at) => {
    const text = show(values[at] ?? Number.NaN);
    const isExtrapolated = /page|rsync|scp|http3/.test(work) && median(read(row, way, 'extrapolated')) === 1;
    return text === show(Math.min(...values)) ? `**${text}**` : `${isExtrapolated ? '~' : ''}${text}`;
  });
}

const LINKS = {
  dsl: 'DSL: 30, 30 ms, 300 ms buffer',
  shallow: 'Small buffer: 50, 80 ms, 10 ms buffer',
  policed: 'Policer: 30, 60 ms',
  lte: 'Mobile: 6 to 40, 60 ms',
  vehicle: 'Moving vehicle: about 5, 60 ms, with pauses',
  leo: 'Low orbit: 48 to 80, 45 ms, with brief outages',
  geo: 'Geostationary: 30, 600 ms',
  thin: 'Narrowband: 2, 250 ms, 1% loss',
  ocean: 'Intercontinental: 300, 280 ms',
};
const CALL_LINES = {
  near: '30 ms, 0.5%',
  lossy: '100 ms, 2%',
  bursty: '100 ms, 2% in bursts of three',
  far: '300 ms, 5%',
};
const UPLINKS = {
  equal: 'Two at 40 Mbit/s',
  'leo+lte': 'Low orbit and mobile',
  'dsl+geo': 'DSL and geostationary',
};
const CHART = {
  direct: 'plain TCP, CUBIC',
  'direct-bbr': 'plain TCP, BBR',
  kcptun: 'kcptun',
  arctic: 'Arctic, tcp',
  'arctic-kcp': 'Arctic, kcp',
};
const OPERATIONS = {
  'first-pass': 'Start, until everything is applied',
  'one-route': 'Add one route',
  'replay-until': '`replay --until`',
  'audit-export': '`audit export`',
};

type Rows = Readonly<Record<string, readonly [row: string, figure: string]>>;
/** Each contender is a column. */
const beside = (read: Read, contenders: Readonly<Record<string, string>>, rows: Rows): string =>
  markdown(
    ['', ...Object.values(contenders)],
    Object.entries(rows).map(([label, [row, figure]]) => [
      label,
      ...Object.keys(contenders).map((by) => cell(read, row, by, figure)),
    ]),
  );

export const SECTIONS: Readonly<Record<string, Section>> = {
  applications: {
    command: `lines.ts --overview --works=${Object.keys(PROGRAMS)} --side-by-side=2`,
    write: (read) =>
      pairs(PROGRAM_LINES)
        .map(([line, title]) =>
          markdown(
            [title, 'Plain CUBIC', 'Plain BBR', 'WireGuard', 'Arctic'],
            pairs(PROGRAMS).map(([work, label]) => [label, ...programRow(read, line, work)]),
          ),
        )
        .join('\n\n'),
  },
  links: {
    command: `lines.ts --lines=${Object.keys(LINKS)} --ways=bbr,auto --works=one,eight --seconds=12`,
    write(read) {
      const both = (row: string, figure: string) =>
        `${cell(read, row, 'bbr', figure)}, **${cell(read, row, 'auto', figure)}**`;
      return markdown(
        ['WAN (Mbit/s, RTT)', '1 download, Mbit/s', '8 downloads, Mbit/s', 'VoIP RTT under load (p95), ms'],
        pairs(LINKS).map(([line, label]) => [
          label,
          both(`${line} one`, 'down, Mbit/s'),
          both(`${line} eight`, 'down, Mbit/s'),
          both(`${line} eight`, 'call p95, ms'),
        ]),
      );
    },
  },
  chart: {
    command: 'kcp.ts',
    file: 'throughput.json',
    write: (read) =>
      JSON.stringify({
        title: 'One download, first 4 s, in Mbit/s',
        subtitle: 'WAN of 200 Mbit/s, loss in both directions. Pale: the range of three rounds.',
        line_mbit: 200,
        groups: Object.fromEntries(
          [1, 5, 15].map((loss) => [
            `100 ms, ${loss} % loss`,
            Object.fromEntries(
              pairs(CHART).map(([by, label]) => [label, read(`${loss} down`, by, 'mbit').map(Math.round)]),
            ),
          ]),
        ),
      }),
  },
  calls: {
    command: `datagrams.ts --lines=${Object.keys(CALL_LINES)} --works=call --seconds=20 --side-by-side=8`,
    write: (read) =>
      markdown(
        ['RTT, loss', 'Without Arctic', 'Arctic'],
        pairs(CALL_LINES).map(([line, label]) => [
          label,
          ...['direct', 'auto'].map((by) => `${cell(read, `${line} call`, by, 'lost or late, %')}%`),
        ]),
      ),
  },
  uplinks: {
    command: `uplinks.ts --pairs=${Object.keys(UPLINKS)} --ways=first,second,mptcp,auto --works=one,first-dies --seconds=12 --side-by-side=4`,
    write: (read) =>
      markdown(
        ['Uplinks', 'First only', 'Second only', 'MPTCP', 'Arctic', 'VoIP pause when the first fails, s'],
        pairs(UPLINKS).map(([pair, label]) => [
          label,
          ...['first', 'second', 'mptcp', 'auto'].map((by) => cell(read, `${pair} one`, by, 'down, Mbit/s')),
          cell(read, `${pair} first-dies`, 'auto', 'pause of the call, s'),
        ]),
      ),
  },
  clean: {
    command: 'tcp.ts --rows=clean --by=haproxy-64k',
    write: (read) =>
      beside(
        read,
        { direct: 'Plain TCP', 'haproxy-64k': 'HAProxy TLS', arctic: 'Arctic' },
        {
          '1 flow, Mbit/s': ['clean/1-flow', 'mbit'],
          '16 flows, Mbit/s': ['clean/16-flows', 'mbit'],
          'RTT of a 64-byte message, ms': ['clean/ping-pong', 'p50'],
          'New connections per second': ['clean/connections', 'operations'],
        },
      ),
  },
  tunnel: {
    command: 'tunnel.ts --part=throughput',
    write: (read) =>
      beside(
        read,
        {
          'wireguard-go': 'wireguard-go',
          nebula: 'Nebula',
          arctic: 'Arctic, AES-256-GCM',
          'arctic-aegis': 'Arctic, AEGIS-128L',
        },
        {
          'TCP inside the tunnel, Gbit/s': ['tcp', 'throughput'],
          'CPU of both ends, s/GB': ['tcp', 'cpu'],
          '64-byte packets, thousands per second': ['64 B', 'kpps'],
        },
      ),
  },
  unrouted: {
    command: 'forwarding.ts --part=unrouted',
    write: (read) =>
      beside(
        read,
        { 'without Arctic': 'Firewall only', 'this tree': 'Firewall and Arctic' },
        {
          'TCP, µs a packet': ['TCP, µs a packet', 'value'],
          'UDP, µs a packet': ['UDP, µs a packet', 'value'],
        },
      ),
  },
  idle: {
    command: 'idle.ts 120 2 auto',
    write: (read) =>
      beside(
        read,
        { entry: 'An idle entry with one service' },
        {
          'CPU, % of a core': ['idle', 'cpu'],
          'Memory, MiB': ['idle', 'memory'],
          'Traffic, MB a day': ['idle', 'traffic'],
        },
      ),
  },
  sites: {
    command: 'sites.ts --part=growth --idle=60',
    write: (read) => {
      const figures = {
        "A branch's idle traffic, MB a day": 'line, MB a day',
        "The hub's idle CPU, % of a core": 'idle CPU, %',
        "The hub's memory, MB": 'memory, MB',
        'nftables set elements': 'elements',
        'CPU for a start, s': 'start, s',
        'CPU for a new network, s': 'network, s',
        'CPU for a join, s': 'join, s',
      };
      const sizes = ['2', '12', '50', '500'];
      return markdown(
        ['Branches', ...sizes],
        pairs(figures).map(([label, figure], at) => [
          label,
          ...sizes.map((size) => (at < 3 || Number(size) > 12 ? cell(read, 'growth', size, figure) : '')),
        ]),
      );
    },
  },
  'second-paths': {
    command: 'sites.ts --part=paths',
    write: (read) =>
      beside(
        read,
        { arctic: 'Between two branches' },
        {
          'A small request without Arctic, ms': ['a request, routed', 'ms'],
          'The same through the hub, ms': ['a request, through the hub', 'ms'],
          'The same over a direct path, ms': ['a request, linked', 'ms'],
          'VoIP pause when the hub fails, s': ['the hub dies', 's'],
          'VoIP pause when the direct path fails, s': ['the link dies', 's'],
        },
      ),
  },
  connected: {
    command: 'sites.ts --part=connected --agents=4,25 --stand-ins=4,25,100 --idle=20',
    write: (read) =>
      beside(
        read,
        Object.fromEntries(
          ['4 agents', '4 stand-ins', '25 agents', '25 stand-ins', '100 stand-ins'].map((one) => [one, one]),
        ),
        {
          'Idle CPU, % of a core': ['connected', 'idle, % of a core'],
          'Busy CPU, % of a core': ['connected', 'busy, % of a core'],
          'Memory, MB': ['connected', 'busy, MB'],
          'CPU from a start until all have traffic, s': ['connected', 'start to all, s of CPU'],
        },
      ),
  },
  direct: {
    command: 'direct.ts',
    write: (read) =>
      beside(
        read,
        { arctic: 'Arctic', nebula: 'Nebula' },
        {
          'From the first packet to a direct path, s': ['a direct path', 'to a direct path, s'],
          'RTT on the path, ms': ['a direct path', 'round trip, ms'],
          'RTT without a tunnel, ms': ['a direct path', 'routed round trip, ms'],
          'A download with CUBIC, Mbit/s': ['a direct path', 'download, Mbit/s'],
        },
      ),
  },
  growth: {
    command: `growth.ts --scales=10,100 --rows=${Object.keys(OPERATIONS)}`,
    write: (read) =>
      beside(
        read,
        { 10: '50 / 5,000 / 100,000', 100: '500 / 50,000 / 1,000,000' },
        {
          ...Object.fromEntries(pairs(OPERATIONS).map(([row, label]) => [`${label}, ms`, [row, 'ms']])),
          'Peak memory during the export, MB': ['audit-export', 'memory'],
        },
      ),
  },
};
