import t from 'tap';
import { seeds } from '../seeds.ts';
import { Crowd } from './crowd.ts';
import { compareDetection, HEARTBEAT } from './detection.ts';

const SEEDS = seeds('1');
t.setTimeout(600_000);

t.test('slow hosts are given up no more often than by memberlist with Lifeguard', async (t) => {
  const { hosts, slow, hours, ours, healthy, theirs, theirHealthy } = compareDetection(SEEDS);
  t.comment(
    `${hosts} hosts, ${slow} slow, ${hours.toFixed(2)} h: Arctic ${ours} (${healthy} of healthy hosts), ` +
      `memberlist ${theirs} (${theirHealthy} of healthy hosts)`,
  );
  t.ok(ours <= theirs);
  t.ok(healthy <= theirHealthy);
});

t.test('and one that is dead is noticed all the same', async (t) => {
  const crowd = new Crowd(40, SEEDS[0] ?? 1, { heartbeat: HEARTBEAT });
  const dead = crowd.member(7);
  crowd.kill(dead);
  const at = crowd.time.now;
  const noticed = () =>
    crowd.members.every((one) => one === dead || one.machine.observed(dead.peerId).state === 'unreachable');
  while (!noticed() && crowd.time.now - at < 120_000) crowd.time.advance(500);
  t.ok(noticed());
  t.comment(
    `by all ${crowd.members.length - 1} within ${Math.round(crowd.time.now - at)} ms at a heartbeat of ${HEARTBEAT} ms`,
  );
});
