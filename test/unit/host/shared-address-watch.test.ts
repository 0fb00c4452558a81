/** Two gateways and the log between them, in virtual time. Other sites follow the gateway that claimed the address last. */
import t from 'tap';
import { createSharedAddressWatch } from '../../../src/host/shared-address-watch.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

const SHARED = '10.1.0.1';
const HOSTS = Array.from({ length: 20 }, (_, index) => `10.1.0.${100 + index}`);

/** `a` has held the address for a minute. `answering` has the addresses that answer each gateway. */
async function pair(t) {
  const clock = new VirtualClock();
  const state = {
    active: '',
    holds: { a: true, b: false },
    answering: { a: HOSTS, b: HOSTS } as Record<string, string[]>,
    /** Each change of the active gateway, with its second. */
    claims: [] as [string, number][],
    probes: [] as { source: string; targets: string[] }[],
  };
  const review = () => {
    for (const watch of Object.values(watches)) watch.review();
  };
  const gateway = (name: string, other: string, own: string) =>
    createSharedAddressWatch({
      clock,
      host: {
        subscribe: () => () => {},
        current: () => ({
          links: [{ index: 2, mac: '02:00:00:00:00:01' }],
          addresses: [...(state.holds[name] ? [SHARED] : []), own].map((ip) => ({
            linkIndex: 2,
            cidr: `${ip}/24`,
          })),
        }),
      },
      kernel: {
        neighbors: async () => ['10.9.0.2', ...HOSTS],
        async probeLan(probe) {
          state.probes.push(probe);
          await new Promise((resolve) => clock.after(300, resolve));
          return probe.targets.filter((one) => state.answering[name].includes(one));
        },
      },
      site: () => ({ id: 'site', gateways: ['a', 'b'], shared_address: SHARED }),
      isActive: () => state.active === name,
      async report(isHeld) {
        if (isHeld === (state.active === name)) return true;
        state.active = isHeld ? name : other;
        state.claims.push([state.active, Math.round(clock.monotonic() / 1_000) - 60]);
        clock.after(50, review);
        return true;
      },
      logger: { debug: (fields) => t.fail('a report failed', fields) },
    });
  const watches = { a: gateway('a', 'b', '10.1.0.11'), b: gateway('b', 'a', '10.1.0.12') };
  for (const watch of Object.values(watches)) watch.start();
  await clock.advance(60_000);
  state.claims.length = 0;
  const play = (seconds: number, holds: object, answering: object) => {
    Object.assign(state.holds, holds);
    Object.assign(state.answering, answering);
    review();
    return clock.advance(seconds * 1_000);
  };
  return { state, watches, play };
}

t.test('a standby with a dead switch port has the traffic for less than a second', async (t) => {
  const { state, watches, play } = await pair(t);
  t.same(state.probes, [], 'a healthy pair sends no probe');
  await play(600, { b: true }, { b: [] });
  t.same(state.claims, [
    ['b', 0],
    ['a', 0],
  ]);
  t.same([watches.a.current().isCutOff, watches.b.current().isCutOff], [false, true]);
  t.ok(state.probes.every(({ source, targets }) => source !== SHARED && targets.length <= 7));
  t.notOk(state.probes.some(({ targets }) => targets.includes('10.9.0.2')));
});

t.test('one host among many that are switched off is enough', async (t) => {
  const { state, play } = await pair(t);
  await play(20, { b: true }, { a: HOSTS.slice(-1), b: [] });
  t.equal(state.active, 'a');
});

t.test('a holder with a dead switch port leaves the traffic to its partner', async (t) => {
  const { state, play } = await pair(t);
  await play(600, { b: true }, { a: [] });
  t.same(state.claims, [['b', 0]]);
});

t.test('two holders in one LAN do not compete, until the last one loses that LAN', async (t) => {
  const { state, play } = await pair(t);
  await play(600, { b: true }, { a: [SHARED, ...HOSTS], b: [SHARED, ...HOSTS] });
  t.same(state.claims, [['b', 0]]);
  await play(4, {}, { a: HOSTS, b: [] });
  t.equal(state.active, 'a');
});

t.test('in a LAN that has split in two, the former holder prevails', async (t) => {
  const { state, play } = await pair(t);
  await play(
    3_600,
    { b: true },
    { a: HOSTS.filter((_, at) => at % 2), b: HOSTS.filter((_, at) => at % 2 === 0) },
  );
  const stays = state.claims.flatMap(([name, at], index) =>
    name === 'b' && at > 20 ? state.claims[index + 1][1] - at : [],
  );
  t.ok(stays.length <= 15 && stays.every((seconds) => seconds <= 1), `b has it for ${stays} s`);
  t.equal(state.active, 'a');
});
