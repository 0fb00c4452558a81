/** The relay's counters by path become the figures of a peer. */
import t from 'tap';
import { NO_STATS } from '../../../../src/engines/tproxy/contract.ts';
import { jointLine, statsByPeer } from '../../../../src/engines/tproxy/path-stats.ts';

const links = (phase: string, rttMs: number) => ({
  ...{ idle: 1, leased: 2, dialed: 3, accepted: 0, reused: 0, failed: 0, turnedAway: 0, calledBack: false },
  phase,
  path: { rttMs, leastRttMs: rttMs, bytesSent: 100, bytesRetransmitted: 1 },
});
const activity = (phase: string) => ({
  ...Object.fromEntries(
    ['dialedTcp', 'servedTcp', 'dialedKcp', 'servedKcp'].map((judge) => [
      judge,
      { phase: phase.replace('standby', 'up') },
    ]),
  ),
  carries: phase !== 'standby',
  receivedBytes: 7,
  remoteIp: '',
  kcp: { carries: phase === 'up', rttMs: 1, sentBytes: 0, receivedBytes: 0 },
});
const line = (rateBits: number, fresh = true) => ({ in: { rateBits, fresh } });
const paths = [0x10, 0x20].map((number) => ({ number, mark: 1, standby: false }));

function statsOf(first: string, second: string, lines: object, entries: object[] = [{ peerId: 'p' }]) {
  const relay = {
    ...NO_STATS,
    carriers: {
      p: links('up', 0),
      'p/10': links(first, 30),
      'p/20': links(second.replace('standby', 'up'), 600),
      q: links('up', 5),
    },
    kcp: { 'p/10': { state: first === 'up' ? 'up' : 'unreachable' }, 'p/20': { state: 'up' } },
    activity: { 'p/10': activity(first), 'p/20': activity(second) },
    lines,
  };
  return statsByPeer(relay as never, { entries, exits: [], peers: [{ peerId: 'p', paths }] } as never);
}

t.test('a peer has the sums of its paths, and the line that carries most', async (t) => {
  const stats = statsOf('up', 'up', { 'p/10': line(15e6), 'p/20': line(30e6) });
  t.same(Object.keys(stats.carriers), ['p', 'q']);
  t.match(stats.carriers['p'], { leased: 6, phase: 'up', path: { rttMs: 600, bytesSent: 300 } });
  t.same(stats.carriers['q'], links('up', 5));
  t.same(stats.lines, { p: line(30e6) });
  t.same(jointLine(stats, 'p'), { line: line(45e6), lanes: 2 });
});

t.test('a standby does not speak for the peer at rest', async (t) => {
  const stats = statsOf('up', 'standby', { 'p/10': line(15e6, false), 'p/20': line(1e3) });
  t.equal(stats.carriers['p']?.path?.rttMs, 30);
});

t.test('a dead path does not speak for the peer', async (t) => {
  const stats = statsOf('down', 'up', { 'p/10': line(90e6, false), 'p/20': line(30e6, false) });
  t.match(stats, { carriers: { p: { phase: 'up' } }, kcp: { p: { state: 'up' } } });
  t.same(jointLine(stats, 'p'), { line: line(30e6, false), lanes: 1 });
  t.same(
    stats.paths.map(({ number, transport, phase, carries }) => [number, transport, phase, carries]),
    [
      [0x10, 'tcp', 'down', false],
      [0x10, 'kcp', 'down', false],
      [0x20, 'tcp', 'up', true],
      [0x20, 'kcp', 'up', true],
    ],
  );
});

t.test('the phase of path 0 from before the uplinks does not count', async (t) => {
  t.equal(statsOf('down', 'down', {}).carriers['p']?.phase, 'down');
});
