/** Which counts of the kernel become a deviation. */
import t from 'tap';
import { hostWord } from '../../../src/kernel/nft/expressions.ts';
import { createCountedOutcomes } from '../../../src/outcomes/counted.ts';
import { desiredOf } from '../../kernel/reconcilers/lab.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

const FLOW = '0a010002ac10010701bb0000';
const firewall = desiredOf([{ service: 1, source: null, dest: '172.16.0.0/16' }]);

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
  };
  const source = createCountedOutcomes({
    clock,
    nft: {
      async tallies(_, { name }) {
        if (name === 'clear_ipv4')
          return [{ key: `${hostWord(1)}06000000`, data: FLOW, packets: kernel.clear, bytes: 0, idleMs: 0 }];
        return name === 'unfinished_ipv4' && kernel.note
          ? [{ key: '0a010002060000009c400000', data: FLOW, bytes: 0, ...kernel.note }]
          : [];
      },
    },
    desired: async () => desired,
    applied: () => kernel.applied,
    explain: async () => 'a rule',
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
  return { kernel, desired, source, seconds };
}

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
