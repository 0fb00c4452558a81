/** How the relay behaves with a member that asks for too much, and with a service that leads back to its source. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Test } from 'tap';
import { encodeOpen, FRAME } from '../../unit/engines/tproxy/carrier-model.ts';
import { failure } from '../../unit/engines/tproxy/stream-ends.ts';
import { type Lab, SERVICES } from './lab.ts';
import { dialAsMember, type MemberLink } from './member.ts';

/** OPENs of one peer that may wait for being allowed. */
const MOST_EARLY = 256;

export async function runMemberCompliance(t: Test, lab: Lab): Promise<void> {
  const sessionId = randomBytes(16).toString('hex');
  const key = randomBytes(32);
  await lab.entry.call({
    verb: 'session',
    sessionId,
    key: key.toString('hex'),
    peerId: 'member',
    initiator: false,
  });
  const session = { sessionId, key };
  const dial = (): Promise<MemberLink> => dialAsMember(lab.dial('10.71.1.1', 61_000), session);

  await t.test('a member that sends nothing but REKEY does not hold up the others', async (t) => {
    const [busy, other] = [await dial(), await dial()];
    const answered: string[] = [];
    const answers = Promise.all([
      once(busy.socket, 'data').then(() => answered.push('busy')),
      once(other.socket, 'data').then(() => answered.push('other')),
    ]);
    const nothing = Buffer.alloc(0);
    // Less than one turn takes of DATA.
    const frames = Array.from({ length: 20_000 }, () => busy.sealer.seal(FRAME.rekey, nothing));
    busy.socket.write(Buffer.concat([...frames, busy.sealer.seal(FRAME.ping, Buffer.alloc(8))]));
    other.socket.write(other.sealer.seal(FRAME.ping, Buffer.alloc(8)));
    await answers;
    t.same(answered, ['other', 'busy'], 'who asks after it is answered before it is through');
    busy.socket.destroy();
    other.socket.destroy();
  });

  await t.test(
    'of the flows that nothing allows yet some wait, the others are refused at once',
    async (t) => {
      const links: MemberLink[] = [];
      while (links.length <= MOST_EARLY) links.push(...(await Promise.all(Array.from({ length: 32 }, dial))));
      const open = encodeOpen({
        flow: 1,
        serviceId: 'svc_unknown',
        destination: { address: '10.71.3.2', port: 80 },
        source: { address: '10.71.1.2', port: 1_024 },
      });
      const first = Promise.race(links.map(({ socket }, index) => once(socket, 'data').then(() => index)));
      for (const [index, { socket, sealer }] of links.entries()) {
        // Threads read their links in any order. Each answers this only after the OPENs that it already has.
        if (index === MOST_EARLY) await lab.entry.call({ verb: 'flows' });
        socket.write(sealer.seal(FRAME.open, open));
      }
      t.ok((await first) >= MOST_EARLY, `the first to be answered is number ${await first}`);
      for (const { socket } of links) socket.destroy();
    },
  );

  await t.test('a service that leads back to its source does not go round', async (t) => {
    const taken = async (): Promise<number> =>
      (await lab.entry.stats()).services[SERVICES.plain.id]?.entry.connections ?? 0;
    // The exit's own connection comes to the entry, which captures it like any other.
    await lab.spaces.exit.exec('ip', 'route', 'add', '10.71.9.0/24', 'via', '10.71.2.1');
    await lab.spaces.entry.exec(
      'nft',
      `add rule inet lab prerouting iifname "x0" ip daddr 10.71.9.0/24 tcp dport 5999 tproxy ip to :61001 meta mark set ${SERVICES.plain.mark} accept`,
    );
    const before = await taken();
    t.equal(await failure(lab.dial('10.71.9.9', 5_999)), 'ECONNRESET');
    t.equal((await taken()) - before, 2, "the client's connection, and the exit's");
  });
}
