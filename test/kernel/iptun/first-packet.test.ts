/**
 * Calls stay encrypted whichever end sends first after conntrack has lost them. A seed draws the order of the troubles, their hosts
 * and each first sender, and a capture of the line is the witness.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { type CallsLab, type End, type Gateway, makeCallsLab, type Shape } from './calls-lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const SHAPES: readonly Shape[] = [
  { hub: false, twoWay: false },
  { hub: true, twoWay: false, nat: 'line' },
  { hub: false, twoWay: true },
  { hub: false, twoWay: false, nat: 'entry' },
  { hub: true, twoWay: false },
  { hub: false, twoWay: true, nat: 'line' },
];
/** Five flows of each family, in two directions. */
const CALL_PACKETS = 20;
const POLL_PACKETS = 8;
const DEADLINE_MS = 8_000;

interface Scene {
  readonly lab: CallsLab;
  readonly host: Gateway;
  /** The end that the seed draws sends twice, and then the other one. */
  speak(): Promise<void>;
  /** The server may still send to the client's own address, which no entry can prevent. */
  assertClientUnreadable(): Promise<void>;
}

async function flush({ lab, speak }: Scene, host: Gateway): Promise<void> {
  await lab.conntrack(host, '-F');
  await speak();
}

async function bypass(scene: Scene): Promise<void> {
  await scene.lab.set({ bypassed: true });
  await exchange(scene.lab);
  await flush(scene, 'entry');
}

const TROUBLES: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  flush: (scene) => flush(scene, scene.host),
  async timeout({ lab, host, speak }) {
    await lab.setTimeouts(host, 1);
    await exchange(lab);
    await sleep(1_100);
    await lab.setTimeouts(host, 120);
    await speak();
  },
  async bypass(scene) {
    await bypass(scene);
    await flush(scene, 'exit');
    await scene.lab.set({});
  },
  async 'reject during a bypass'(scene) {
    await bypass(scene);
    await scene.lab.set({ reject: true });
    await scene.assertClientUnreadable();
    await scene.lab.set({});
  },
  async 'reject without an agent'(scene) {
    await bypass(scene);
    await scene.lab.kill('entry');
    await scene.lab.set({ reject: true });
    await scene.assertClientUnreadable();
    await flush(scene, 'entry');
    await scene.assertClientUnreadable();
    await scene.lab.start('entry');
    await scene.lab.set({});
  },
  async kill(scene) {
    const { lab, host } = scene;
    await lab.kill(host);
    await lab.set({ bypassed: true });
    await lab.conntrack(host, '-F');
    await exchange(lab);
    await flush(scene, host);
    await lab.start(host);
    await lab.set({});
  },
  async reboot({ lab, host }) {
    await lab.kill(host);
    await lab.conntrack(host, '-F');
    await lab.start(host);
  },
};

async function exchange(lab: CallsLab, kind: 'call' | 'poll' = 'call') {
  await lab.look();
  if (kind === 'call') await lab.send('client');
  await lab.send('server', kind);
  if (kind === 'poll') await lab.answerPolls();
  return lab.look();
}

async function exchangeUntil(lab: CallsLab, kind: 'call' | 'poll', arrived: number, readable: number) {
  for (const until = performance.now() + DEADLINE_MS; ;) {
    const seen = await exchange(lab, kind);
    const isRight = seen.arrived.length === arrived && seen.readable.length === readable;
    if (isRight || performance.now() > until) return isRight ? 'right' : seen;
  }
}

for (const seed of seeds('0,2')) {
  const shape = SHAPES[seed % SHAPES.length] as Shape;
  t.test(`seed ${seed}: ${JSON.stringify(shape)}`, { timeout: 240_000 }, async (t) => {
    const random = seededRandom(seed);
    const draw = (limit: number) => Math.floor(random.fraction() * limit);
    const lab = await makeCallsLab(t, shape);
    await lab.start(...lab.gateways);
    t.strictSame(await exchangeUntil(lab, 'call', CALL_PACKETS, 0), 'right', 'carried at first');

    const left = Object.entries(TROUBLES);
    while (left.length > 0 && t.passing())
      for (const [name, trouble] of left.splice(draw(left.length), 1)) {
        const host = lab.gateways[draw(lab.gateways.length)] as Gateway;
        const firsts: End[] = [];
        const scene: Scene = {
          lab,
          host,
          async speak() {
            const [first, second] =
              draw(4) === 0 ? (['client', 'server'] as const) : (['server', 'client'] as const);
            firsts.push(first);
            for (const end of [first, first, second]) await lab.send(end);
          },
          async assertClientUnreadable() {
            const { readable } = await exchange(lab);
            t.strictSame(
              readable.filter((one) => one.startsWith('client')),
              [],
              `${name}: reject holds at once`,
            );
          },
        };
        await trouble(scene);
        await scene.speak();
        const story = `${name}, host ${host}, first senders ${firsts.join(' ')}`;
        t.strictSame(await exchangeUntil(lab, 'call', CALL_PACKETS, 0), 'right', story);
      }
  });
}

t.test('flows that the far site has begun directly stay direct, also with reject', async (t) => {
  const lab = await makeCallsLab(t, { hub: false, twoWay: false });
  await lab.start('entry', 'exit');
  await lab.set({ reject: true });
  const polls = () => exchangeUntil(lab, 'poll', POLL_PACKETS, POLL_PACKETS);
  t.strictSame(await polls(), 'right');

  await exchange(lab, 'poll');
  for (const host of lab.gateways) await lab.conntrack(host, '-F');
  await lab.send('client', 'poll');
  t.strictSame(await polls(), 'right', 'after a flush and a late answer');

  await lab.kill('entry');
  await lab.conntrack('entry', '-F');
  await exchange(lab, 'poll');
  const isTracked = async (family: string) =>
    (await lab.conntrack('entry', '-L', '-f', family)).includes('sport=5060');
  t.ok((await isTracked('ipv4')) && (await isTracked('ipv6')));
  await lab.start('entry');
  // A sweep in the background forgets the flows whose ports show no opener. It must not fall between a poll and its answer.
  await eventually('the sweep ends', async () => !(await isTracked('ipv4')) && !(await isTracked('ipv6')));
  t.strictSame(await polls(), 'right', 'begun while no agent ran');
});

t.test('a stream reaches a silent client after a flush at the entry and the hub', async (t) => {
  const lab = await makeCallsLab(t, { hub: true, twoWay: false });
  await lab.start(...lab.gateways);
  t.strictSame(await exchangeUntil(lab, 'call', CALL_PACKETS, 0), 'right');
  for (const host of ['entry', 'hub'] as const) await lab.conntrack(host, '-F');
  // Each of the two hosts drops one.
  for (let packet = 0; packet < 3; packet += 1) await lab.send('server');
  t.match(await lab.look(), { arrived: { length: CALL_PACKETS / 2 }, readable: { length: 0 } });
});

t.test(
  'a flow that has lost its next tunnel never leaves a hub with the address of its client',
  async (t) => {
    const lab = await makeCallsLab(t, { hub: true, twoWay: false });
    await lab.start(...lab.gateways);
    t.strictSame(await exchangeUntil(lab, 'call', CALL_PACKETS, 0), 'right');
    // The moment after a change of the rules, before the agent has swept conntrack.
    for (const family of ['-4', '-6'])
      await lab.ip('hub', family, 'rule', 'add', 'pref', '1', 'lookup', 'main');
    await lab.look();
    await lab.send('client');
    t.strictSame(await lab.look(), { arrived: [], readable: [] });
    await lab.conntrack('hub', '-F');
    await lab.send('client', 'call', 'udp');
    t.match(
      await lab.look(),
      { arrived: ['client call udp ipv4', 'client call udp ipv6'] },
      'then it is masqueraded',
    );
  },
);

t.test('a call counts for its own service when a restarted entry hears the server first', async (t) => {
  const lab = await makeCallsLab(t, { hub: false, twoWay: true });
  await lab.start(...lab.gateways);
  t.strictSame(await exchangeUntil(lab, 'call', CALL_PACKETS, 0), 'right');
  await lab.kill('entry');
  await lab.start('entry');
  // A sweep in the background tells the engine which end has opened each flow. Earlier packets count for their sender's service.
  await eventually('the sweep ends', async () => (await lab.openers('entry')) >= CALL_PACKETS / 2);
  // Only these flows' ports show which end is the server. The entry may hear any packet of a burst first.
  const heard = new Set<string>();
  for (const until = performance.now() + DEADLINE_MS; heard.size < 2 && performance.now() < until;)
    for (const one of (await lab.send('server', 'call', 'udp')).arrived) heard.add(one);
  t.strictSame([...heard].sort(), ['server call udp ipv4', 'server call udp ipv6']);
  await lab.send('server');
  t.strictSame(await exchangeUntil(lab, 'call', CALL_PACKETS, 0), 'right');
  const counted = (await lab.payload('entry')).map(([service, , , , , client]) => `${service} ${client}`);
  t.strictSame(counted.sort(), ['svc_entry 10.71.1.2', 'svc_entry fd71:1::2', 'svc_entry null']);
});

t.test('reject stops a direct TCP connection that conntrack has picked up from its server', async (t) => {
  const lab = await makeCallsLab(t, { hub: false, twoWay: false });
  await lab.connect('client');
  await lab.conntrack('entry', '-F');
  await lab.send('server', 'tcp');
  await lab.set({ reject: true });
  await lab.connect('server');
  await lab.look();
  await lab.send('client', 'tcp');
  const answers = ['client tcp from-server ipv4', 'client tcp from-server ipv6'];
  t.strictSame(await lab.look(), { arrived: answers, readable: answers });
});
