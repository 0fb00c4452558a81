/** Which counts of the kernel become a deviation. */
import t from 'tap';
import { NO_FLOWS } from '../../../src/engines/tproxy/contract.ts';
import { hostWord } from '../../../src/kernel/nft/expressions.ts';
import { createCountedOutcomes } from '../../../src/outcomes/counted.ts';
import { createDropReader, refuserOf } from '../../../src/outcomes/dropped.ts';
import { createFailedOutcomes } from '../../../src/outcomes/failed.ts';
import { createRecovery } from '../../../src/outcomes/recovery.ts';
import { createRuns } from '../../../src/outcomes/runs.ts';
import type { Suspect } from '../../../src/vocabulary/deviation.ts';
import { desiredOf } from '../../kernel/reconcilers/lab.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

const FLOW = '0a010002ac10010701bb0000';
const firewall = desiredOf([{ service: 1, source: null, dest: '172.16.0.0/16' }]);
const SERVICE = firewall.services[0]?.service_id ?? '';

function watch() {
  const clock = new VirtualClock();
  const desired = {
    firewall,
    tproxy: { entries: [], exits: [], routes: new Map() },
    iptun: { peers: [{ peer_id: 'peer' as never, mark: 0x41200001, services: [] }] },
  };
  const kernel = {
    clear: 0,
    note: undefined as { packets: number; idleMs: number } | undefined,
    applied: '',
    isPending: false,
    suspect: { text: 'a rule', isCertain: false } as Suspect | null,
    opened: 0,
    isIdle: false,
    dumps: 0,
    denied: [] as string[],
  };
  const watchRecovery = createRecovery({
    desired: () => desired,
    relay: () => ({
      [SERVICE]: { entry: { ...NO_FLOWS, detail: { opened: [kernel.opened] } as never }, exit: NO_FLOWS },
    }),
    tunnels: () => [],
  });
  const source = createCountedOutcomes({
    isIdle: () => kernel.isIdle,
    clock,
    nft: {
      timedKeys: async () => kernel.denied.map((key) => ({ key })),
      async tallies(_, { name }) {
        kernel.dumps += 1;
        if (kernel.isIdle && kernel.clear === 0) return [];
        if (name === 'clear_ipv4')
          return [{ key: `${hostWord(1)}06000000`, data: FLOW, packets: kernel.clear, bytes: 0, idleMs: 0 }];
        return name === 'unfinished_ipv4' && kernel.note
          ? [{ key: '0a010002060000009c400000', data: FLOW, bytes: 0, ...kernel.note }]
          : [];
      },
    },
    desired: async () => desired,
    applied: () => kernel.applied,
    isPending: () => kernel.isPending,
    explain: async () => kernel.suspect,
    watchRecovery,
    logger: { warn: (_, text) => t.fail(text) },
  });
  source.start();
  async function seconds(count: number, each = (): unknown => undefined) {
    for (let n = 0; n < count; n += 1) {
      each();
      await clock.advance(1_000);
    }
    return source.deviations().map(({ outcome, count }) => `${outcome} ${count}`);
  }
  return { clock, kernel, desired, source, seconds, watchRecovery };
}

t.test('an idle host reads empty counts every 3 s, and still reports the first packet', async (t) => {
  const { kernel, seconds } = watch();
  await seconds(30);
  const busy = kernel.dumps;
  Object.assign(kernel, { isIdle: true, dumps: 0 });
  await seconds(31);
  t.equal(kernel.dumps, (busy / 30) * 11);
  kernel.clear = 1;
  t.strictSame(await seconds(3), ['unencrypted 1']);
});

t.test('one packet in the clear is a deviation, with its sample and suspect', async (t) => {
  const { kernel, source, seconds } = watch();
  await seconds(5);
  kernel.clear = 1;
  t.strictSame(await seconds(1), ['unencrypted 1']);
  t.match(source.deviations(), [
    {
      sample: { protocol: 'tcp', source: '10.1.0.2', destination: '172.16.1.7', port: 443 },
      suspect: 'a rule',
    },
  ]);
  kernel.opened += 1;
  t.strictSame(await seconds(11), []);
});

t.test('packets around a change, and during a bypass, raise no alarm', async (t) => {
  const { kernel, desired, seconds } = watch();
  await seconds(5);
  Object.assign(kernel, { clear: 4, applied: 'another digest' });
  t.strictSame(await seconds(5), ['bypassed 4']);
  desired.firewall = { ...firewall, services: firewall.services.map((one) => ({ ...one, rests: true })) };
  t.strictSame(await seconds(20, () => kernel.clear++), ['bypassed 24']);
});

t.test('a count that begins just as the last one ends has a beginning of its own', async (t) => {
  const { clock, kernel, desired, source, seconds } = watch();
  desired.firewall = { ...firewall, services: firewall.services.map((one) => ({ ...one, rests: true })) };
  kernel.clear = 4;
  await seconds(10);
  kernel.clear = 5;
  t.strictSame(await seconds(1), ['bypassed 1']);
  t.ok(clock.now() - (source.deviations()[0]?.since ?? 0) <= 2_000);
});

t.test('a leak is not dated by the packets of an earlier change', async (t) => {
  const { clock, kernel, source, seconds } = watch();
  await seconds(5);
  Object.assign(kernel, { clear: 4, applied: 'another digest' });
  await seconds(6);
  const before = clock.now();
  await seconds(2, () => kernel.clear++);
  const leak = source.deviations().find(({ outcome }) => outcome === 'unencrypted');
  t.ok(leak && leak.since >= before - 1_000);
});

t.test('the old rules of a slow pass are no fault, but those of a stuck one are', async (t) => {
  const { kernel, desired, seconds } = watch();
  await seconds(15);
  desired.firewall = { ...firewall };
  kernel.isPending = true;
  t.strictSame(await seconds(8, () => kernel.clear++), ['bypassed 8']);
  t.match((await seconds(5, () => kernel.clear++)).join(), 'unencrypted');
});

t.test('the packets that an access rule drops are no fault, also once the rule allows them', async (t) => {
  const { kernel, desired, seconds } = watch();
  desired.firewall = { ...firewall, access: {} as never };
  await seconds(5);
  const note = { packets: 0, idleMs: 0 };
  const stream = () => (note.packets += 10);
  Object.assign(kernel, { note, denied: ['0a010002060000009c400000'] });
  t.strictSame(await seconds(8, stream), []);
  kernel.denied = ['0a010002060000009c410000'];
  t.strictSame(await seconds(3), []);
  t.strictSame(await seconds(1, stream), ['dropped 10']);
});

t.test("a hub's guard refuses the packets for a dead tunnel as intended", async (t) => {
  const note = { key: '0a010002110000009c400000', data: FLOW, bytes: 0, packets: 9, idleMs: 2_000 };
  const drops = (rests: boolean, rejecting = [1], clients: string[] = []) => {
    const read = createDropReader();
    const desired = {
      firewall: {
        ...desiredOf([{ service: 1, source: null, dest: '172.16.0.0/16' }], {}, rejecting),
        guarded_networks: { clients, servers: [] },
      },
      tproxy: { entries: [], exits: [], routes: new Map() },
      iptun: { peers: [{ peer_id: 'peer', mark: 0x41200001, services: [{ service_id: SERVICE }], rests }] },
    } as never;
    return [read([note], desired), read([note], desired)].flat().length;
  };
  t.strictSame([drops(false), drops(true)], [1, 0]);
  t.equal(drops(true, [], ['172.17.0.0/24']), 1, 'a bypassed packet should pass');
  t.equal(drops(true, [], ['172.16.1.0/24']), 0, 'unless the reverse service guards its destination');
});

t.test('a hub counts a drop for the branch that sent the packet', async (t) => {
  const branches = ['10.9.0.0/24', '10.1.0.0/24'].map((cidr, at) => {
    const { classes, services } = desiredOf([{ service: at + 1, source: null, dest: '172.16.0.0/16' }]);
    return { classes, service_id: services[0]?.service_id, peer_id: cidr, mark: at, kept_sources: [cidr] };
  });
  const desired = {
    firewall: desiredOf([]),
    tproxy: { exits: branches, routes: new Map(branches.map((one) => [one.service_id, one.classes])) },
    iptun: { peers: branches },
  } as never;
  function blamed(read: ReturnType<typeof createDropReader>, prefix = '') {
    const notes = [
      { key: `${prefix}0a010002110000009c400000`, data: FLOW, bytes: 0, packets: 9, idleMs: 2_000 },
    ];
    return [read(notes, desired), read(notes, desired)].flat().map(({ service_id }) => service_id);
  }
  t.strictSame(blamed(createDropReader()), [branches[1]?.service_id], 'by its address');
  for (const { mark, service_id } of branches)
    t.strictSame(blamed(createDropReader(refuserOf), hostWord(mark)), [service_id], 'or else by its tunnel');
});

t.test('changes without end do not hide a leak', async (t) => {
  const { kernel, seconds } = watch();
  t.match(
    (await seconds(6, () => Object.assign(kernel, { applied: String(++kernel.clear) }))).join(),
    'unencrypted',
  );
});

t.test('a packet under way is not dropped, nor is a stray one', async (t) => {
  const { kernel, seconds } = watch();
  kernel.note = { packets: 1, idleMs: 0 };
  t.strictSame(await seconds(8), []);
  kernel.note = { packets: 1, idleMs: 2_000 };
  t.strictSame(await seconds(2), []);
  kernel.note = { packets: 7, idleMs: 0 };
  t.strictSame(await seconds(1), ['dropped 7']);
});

type Watch = ReturnType<typeof watch>;
const ENDINGS: Readonly<Record<string, (scene: Watch) => unknown>> = {
  'a connection is carried': ({ kernel }) => Object.assign(kernel, { opened: kernel.opened + 1 }),
  'the rule is gone': ({ kernel }) => Object.assign(kernel, { suspect: null }),
  'the route is gone': ({ desired }) => Object.assign(desired, { firewall: { ...firewall, classes: [] } }),
  'the service is gone': ({ desired }) => Object.assign(desired, { firewall: desiredOf([]) }),
};

async function drop({ kernel, seconds }: Watch): Promise<void> {
  kernel.note = { packets: 4, idleMs: 2_000 };
  await seconds(2);
  kernel.note = undefined;
}

for (const [name, end] of Object.entries(ENDINGS))
  t.test(`a fault outlasts its clients, until ${name}`, async (t) => {
    const scene = watch();
    const { clock, kernel, source, seconds } = scene;
    await seconds(5);
    kernel.clear = 1;
    await drop(scene);
    t.strictSame(await seconds(900), ['unencrypted 1', 'dropped 4']);
    t.match(source.deviations(), [{ last: clock.now() }, { last: clock.now() }], 'its period grows');
    end(scene);
    t.strictSame(await seconds(4), []);
  });

t.test('other traffic does not end the drops of a rule that is certain', async (t) => {
  const scene = watch();
  const { kernel, seconds } = scene;
  kernel.suspect = { text: 'a rule', isCertain: true };
  await seconds(5);
  await drop(scene);
  t.strictSame(await seconds(60, () => kernel.opened++), ['dropped 4']);
  kernel.suspect = { text: 'a rule that has always been there', isCertain: false };
  t.strictSame(await seconds(4), []);
});

t.test('failed dials last until a connection opens, and resets do not', async (t) => {
  for (const isUnanswered of [true, false]) {
    const { clock, kernel, watchRecovery } = watch();
    const flow = { source: '10.1.0.2', destination: '172.16.1.7', port: 443 };
    const failures = [
      {
        serviceId: SERVICE,
        side: 'entry',
        count: 3,
        firstAgoMs: 500,
        lastAgoMs: 0,
        flow,
        reason: '',
        isUnanswered,
      } as const,
    ];
    const source = createFailedOutcomes({
      clock,
      engine: { takeFailures: () => failures.splice(0), forgetFailedDials: () => t.fail('still routed') },
      watchRecovery,
    });
    source.start();
    await clock.advance(900_000);
    t.equal(source.deviations().length, isUnanswered ? 1 : 0);
    kernel.opened += 1;
    await clock.advance(2_000);
    t.strictSame(source.deviations(), []);
  }
});

t.test('failed dials end with their route, also if it goes before they are reported', async (t) => {
  for (const deletedAtMs of [0, 60_000]) {
    const { clock, desired, watchRecovery } = watch();
    const flow = { source: '10.1.0.2', destination: '172.16.1.7', port: 443 };
    const dials = { count: 3, firstAgoMs: 2_500, lastAgoMs: 2_000, flow, reason: '', isUnanswered: true };
    const failures = [{ serviceId: SERVICE, side: 'entry', ...dials } as const];
    const forgotten: string[] = [];
    const source = createFailedOutcomes({
      clock,
      engine: { takeFailures: () => failures.splice(0), forgetFailedDials: (id) => forgotten.push(id) },
      watchRecovery,
    });
    source.start();
    await clock.advance(deletedAtMs);
    desired.firewall = { ...firewall, classes: [] };
    await clock.advance(1_000);
    t.strictSame(forgotten, [SERVICE]);
    await clock.advance(12_000);
    t.strictSame(source.deviations(), []);
  }
});

t.test('failed dials end 10 s after the last one, also if their deleted route returns', async (t) => {
  for (const goneMs of [1_000, 4_000, 7_000]) {
    const { clock, desired, watchRecovery } = watch();
    const flow = { source: '10.1.0.2', destination: '172.16.1.7', port: 443 };
    const dials = { count: 3, firstAgoMs: 3_200, lastAgoMs: 3_000, flow, reason: '', isUnanswered: true };
    const failures = [{ serviceId: SERVICE, side: 'entry', ...dials } as const];
    const engine = { takeFailures: () => failures.splice(0), forgetFailedDials: () => {} };
    const source = createFailedOutcomes({ clock, engine, watchRecovery });
    desired.firewall = { ...firewall, classes: [] };
    source.start();
    await clock.advance(goneMs);
    t.equal(source.deviations().length, 1);
    desired.firewall = firewall;
    await clock.advance(8_500 - goneMs);
    t.strictSame(source.deviations(), [], 'in time');
    await clock.advance(60_000);
    t.strictSame(source.deviations(), [], 'for good');
  }
});

t.test('growth that is reported very late is still shown', async (t) => {
  const runs = createRuns({ now: () => 1_000_000, monotonic: () => 60_000 });
  const counted = { service_id: SERVICE, side: 'entry', outcome: 'failed', count: 1 } as const;
  runs.add({ ...counted, since: 1_000, last: 1_000, sample: null, suspect: null });
  await runs.review();
  t.equal(runs.deviations().length, 1);
});

t.test('a step of the wall clock moves a run as a whole', async (t) => {
  let now = 1_000_000;
  const runs = createRuns({ now: () => now, monotonic: () => 5_000 });
  runs.add({
    service_id: SERVICE,
    side: 'entry',
    outcome: 'exempt',
    count: 1,
    since: 2_000,
    last: 5_000,
    sample: null,
    suspect: null,
  });
  now -= 600_000;
  t.match(runs.deviations(), [{ since: now - 3_000, last: now }]);
});

t.test("the drops of an intended forward rule are no deviation with 'apply'", async (t) => {
  const { kernel, desired, seconds } = watch();
  desired.firewall = { ...firewall, applies_forward_rules: true };
  kernel.suspect = { text: 'a rule', isCertain: true, isIntended: true };
  await seconds(5);
  const drop = () => {
    kernel.note = { packets: (kernel.note?.packets ?? 0) + 5, idleMs: 0 };
  };
  t.strictSame(await seconds(6, drop), []);
  kernel.suspect = { text: 'a rule', isCertain: true };
  t.match(await seconds(6, drop), [/^dropped/]);
  kernel.suspect = { text: 'a rule', isCertain: true, isIntended: true };
  t.strictSame(await seconds(90, drop), []);
});
