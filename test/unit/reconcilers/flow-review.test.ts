import t from 'tap';
import { hasOtherPort, staleEntries } from '../../../src/reconcilers/iptun/port-clashes.ts';
import { planTimeouts, readPace } from '../../../src/reconcilers/iptun/quiet-flows.ts';
import { MARK } from '../../../src/rules/state.ts';

/** `request` and `reply` as `SOURCE:PORT DESTINATION:PORT`. */
function entry(id: number, request: string, reply: string, mark = 0) {
  const [source, sourcePort, destination, port, answeredBy, answeredByPort, answeredTo, answeredToPort] =
    `${request} ${reply}`.split(/[: ]/).map((one) => Number(one) || one);
  const ends = {
    source,
    sourcePort,
    destination,
    port,
    answeredBy,
    answeredByPort,
    answeredTo,
    answeredToPort,
  };
  return { id, protocol: 17, mark, ...ends };
}

t.test('a flow gets its port back unless another conversation needs it', async (t) => {
  const clashed = entry(1, 'far:5060 pbx:5060', 'pbx:5060 far:777', MARK.tunnel);
  const stale = (...others) => [...staleEntries([clashed], others)];
  t.ok(hasOtherPort(clashed));
  t.same(stale(entry(2, 'pbx:5060 far:5060', 'far:5060 uplink:5060')), [2, 1], 'its masqueraded opposite');
  t.same(
    stale(entry(2, 'pbx:5060 far:5060', 'far:5060 pbx:888')),
    [2, 1],
    'an opposite that has clashed too',
  );
  t.same(stale(), [1], 'the opposite has ended');
  t.same(stale(entry(2, 'far:5060 alias:5060', 'pbx:5060 far:5060')), [], 'a flow to an alias of the server');
  t.same(stale(entry(2, 'pbx:5060 far:5060', 'proxy:5060 pbx:5060')), [], 'a redirected opposite');
  t.same(
    stale(entry(2, 'pbx:5060 far:5060', 'far:5060 exit:5060', MARK.tunnel)),
    [],
    'one of another service',
  );
});

/** The seconds for which conntrack keeps a flow after its last packet. It has packets at these times. */
async function quietSeconds(timeouts: readonly [number, number], packets: readonly number[], port = 5060) {
  const pace = await readPace({ read: async (key) => String(timeouts[Number(key.endsWith('stream'))]) });
  let [extended, expiresAt] = [new Set<number>(), 1];
  for (let now = 0; now < expiresAt; now += 1) {
    if (packets.includes(now)) expiresAt = now + timeouts[Number(now > 2)];
    if (now % pace.interval !== 0) continue;
    const plan = planTimeouts([{ id: 1, protocol: 17, port, timeout: expiresAt - now }], extended, pace);
    extended = plan.extended;
    for (const [, seconds] of plan.changes) expiresAt = now + seconds;
  }
  return expiresAt - Math.max(...packets);
}

t.test('a quiet flow lasts five minutes after any packet, and then ends', async (t) => {
  const wrong = [];
  for (const timeouts of [
    [30, 120],
    [60, 180],
    [4, 4],
    [30, 600],
  ] as const)
    for (let second = 0; second < 300; second += 1) {
      const seconds = await quietSeconds(timeouts, [0, second]);
      if (seconds < 300 || seconds > 315 + timeouts[1]) wrong.push({ timeouts, second, seconds });
    }
  t.same(wrong, []);
  t.equal(await quietSeconds([30, 120], [0], 53), 30, "DNS keeps the host's timeout");
});
