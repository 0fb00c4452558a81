/** The step of the demo in which two branches behind NAT find a direct path. */
import { lanHostOf } from '../lab/topology.ts';
import { LONG_LINK, OFFICES, type Step, until } from './scene.ts';

/** A ping that passes the head office in either direction crosses its line twice. */
const DIRECT_MS = 2 * LONG_LINK.delayMs;

export const directPath: Step = {
  title: 'Two branches behind NAT find each other',
  does: 'Pings oslo from rome. They are close to each other, and their routers have no open port.',
  proves: 'traffic starts through the head office, and moves to a direct path without a command.',
  async run({ lab }) {
    const { ipv4 } = lab.host(lanHostOf(OFFICES, 'oslo')).address;
    const ping = lab.spawn(lanHostOf(OFFICES, 'rome'), ['ping', '-n', '-i0.1', ipv4]);
    const times = () => [...ping.output().matchAll(/time=([\d.]+) ms/g)].map(([, ms]) => Number(ms));
    const slow = () => times().find((ms) => ms >= DIRECT_MS);
    const direct = () => times().find((ms) => ms < DIRECT_MS);
    const took = await until('a round trip on each path', async () => Boolean(slow() && direct()));
    await ping.stop();
    return [
      `through the head office: ${slow()} ms there and back`,
      `${(took / 1_000).toFixed(1)} s later, on the direct path: ${direct()} ms`,
    ];
  },
};
