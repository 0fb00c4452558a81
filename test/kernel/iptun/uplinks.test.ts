/** The tunnel over two uplinks. The witnesses are the kernel's counts of each line, and the clients' own records. */
import { spawn } from 'node:child_process';
import t, { type Test } from 'tap';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { INSIDE } from './lab.ts';
import { makeUplinkLab, type Side, type Uplink, type UplinkLabOptions } from './uplinks-lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

const LIMIT_MS = 60_000;

/** A call of full-size packets runs until the test ends. */
async function startCall(t: Test, options?: UplinkLabOptions) {
  const lab = await makeUplinkLab(t, options);
  let answers = 0;
  return {
    ...lab,
    dial(): void {
      const words = ['ping', '-n', '-i', '0.02', '-s', '1300', INSIDE.b.v4];
      const ping = spawn('ip', [...lab.spaces.a.prefix, ...words]);
      t.teardown(() => ping.kill());
      ping.stdout.on('data', (text: Buffer) => {
        answers += text.toString().split('bytes from').length - 1;
      });
    },
    /** Waits until ten packets in a row and their answers take this line alone. */
    takes: (uplink: Uplink) =>
      eventually(
        `the call takes line ${uplink}`,
        async () => {
          const bytes = (on: Uplink) =>
            Promise.all((['a', 'b'] as Side[]).map((side) => lab.bytesOn(side, on)));
          const other = uplink === 1 ? 2 : 1;
          const [before, goal] = [await bytes(other), answers + 10];
          await eventually('answers', async () => answers >= goal, LIMIT_MS);
          return (await bytes(other)).every((after, at) => after - (before[at] ?? 0) < 1_300);
        },
        LIMIT_MS,
      ),
  };
}

t.test('a call begins on a standby, leaves it for the active line, and survives its death', async (t) => {
  const { cut, declare, dial, path, peer, takes } = await startCall(t, { threads: 2 });
  await cut(1);
  await declare('b', { standby: 2 });
  await declare('a', { standby: 2 });
  dial();
  await takes(2);
  await cut();
  await takes(1);
  t.match(await path('a', 2), { phase: 'up', carries: false, remoteIp: '10.9.0.2' });
  t.match(await path('b', 1), { phase: 'up', carries: true, remoteIp: '10.8.1.2' });
  await cut(1);
  await takes(2);
  t.match(await path('a', 1), { phase: /suspect|down/, carries: false });
  t.match(await peer('b'), { phase: 'up', refused: { replayed: 0, forged: 0, malformed: 0 } });
});

t.test('a call to a peer that has not learned of the uplinks survives the death of its line', async (t) => {
  const { cut, declare, dial, takes } = await startCall(t);
  await declare('b', null);
  await declare('a', { standby: 2 });
  dial();
  await takes(1);
  await cut(1);
  t.ok(await takes(2));
});
