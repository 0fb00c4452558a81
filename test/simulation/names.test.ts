/** The lookup of a peer's name on a host with two active uplinks and a standby. */
import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { uplinkMark } from '../../projections/desired/marks.ts';
import { decodeAnswer, encodeQuery } from '../../src/host/names/dns-message.ts';
import { createNameLookup } from '../../src/host/names/lookup.ts';
import { formatRemembered, parseRemembered } from '../../src/host/names/remembered.ts';
import { createResolver } from '../../src/host/resolver.ts';
import { answerQuery } from './name-server.ts';
import { seededRandom, VirtualTime } from './virtual-clock.ts';

const [NAME, EXIT, PORTAL] = ['exit.example', '203.0.113.2', '192.168.1.1'];
const ZONE = { [NAME]: [EXIT] };
const UPLINKS = [1, 2, 3].map((number) => ({
  number,
  standby: number === 3,
  fault: null,
  routers: [`192.168.${number}.1`],
}));

/** `zones`: by `UPLINK SERVER`, the servers that answer. Uplink 0 is the host's routing. */
function scene(files: Record<string, string>, zones: Record<string, Record<string, string[]>>) {
  const time = new VirtualTime();
  const clock = time.clock();
  const world = { used: [] as number[], system: [] as string[], open: 0, uplinks: UPLINKS };
  const names = createNameLookup({
    clock,
    random: seededRandom(1),
    read: async (path) => files[path] ?? '',
    uplinks: () => world.uplinks,
    system(host) {
      world.system.push(host);
      return host === 'listed' ? Promise.resolve([EXIT]) : new Promise(() => undefined);
    },
    send({ address, mark }, query, heard) {
      const uplink = UPLINKS.find(({ number }) => uplinkMark(number) === mark)?.number ?? 0;
      const zone = zones[`${uplink} ${address}`];
      world.used.push(uplink);
      world.open += 1;
      const cancel = clock.after(30, () => zone && heard(answerQuery(query, zone)));
      return () => {
        world.open -= 1;
        cancel();
      };
    },
  });
  async function lookup(host = NAME, known?: string): Promise<unknown> {
    let result: unknown = 'waits';
    names.lookup(host, known).then(
      (found) => (result = found),
      ({ code }) => (result = code),
    );
    for (let step = 0; step < 12; step += 1) {
      await turn();
      time.advance(500);
    }
    return result;
  }
  return Object.assign(world, { lookup, lines: () => [...new Set(world.used)] });
}
const servers = (text: string) => ({ '/etc/resolv.conf': text });

t.test('a name is resolved over the first line that works', async (t) => {
  const stub = {
    ...servers('nameserver 127.0.0.53'),
    '/run/systemd/resolve/resolv.conf': 'nameserver 9.9.9.9',
  };
  for (const [title, files, answering, lines] of [
    ["the host's routing", servers('nameserver 9.9.9.9'), '0 9.9.9.9', [0]],
    ['its second server', servers('nameserver 9.9.9.8\nnameserver 9.9.9.9'), '0 9.9.9.9', [0]],
    ['the same server over another line', servers('nameserver 9.9.9.9 # far'), '2 9.9.9.9', [0, 1, 2]],
    ["the other line's router", servers('nameserver 192.168.1.1'), '2 192.168.2.1', [0, 1, 2]],
    ['the server behind a stub', stub, '2 9.9.9.9', [0, 1, 2]],
    ['the standby', servers('nameserver 9.9.9.9'), '3 9.9.9.9', [0, 1, 2, 3]],
  ] as const) {
    const world = scene(files, { [answering]: ZONE });
    t.same([await world.lookup(), world.lines(), world.system, world.open], [[EXIT], lines, [], 0], title);
  }
  const short = scene(servers('search lan example.\nnameserver 9.9.9.9'), { '2 9.9.9.9': ZONE });
  t.same(await short.lookup('exit'), [EXIT], 'a short name');
});

t.test("a portal's answer does not displace the peer's address", async (t) => {
  const world = scene(servers('nameserver 192.168.1.1'), {
    '0 192.168.1.1': { [NAME]: [PORTAL] },
    '2 192.168.2.1': ZONE,
  });
  t.same(await world.lookup(NAME, EXIT), [PORTAL, EXIT]);
});

t.test('a standby is seldom asked in vain', async (t) => {
  const world = scene(servers('nameserver 9.9.9.9'), {});
  for (let lookups = 0; lookups < 100; lookups += 1) await world.lookup(NAME, EXIT);
  t.equal(await world.lookup(NAME, EXIT), 'EAI_AGAIN');
  t.ok(world.used.filter((uplink) => uplink === 3).length <= 4 * 9, 'nine times in ten minutes');
  t.same(world.system, []);
});

t.test('hanging lookups hold one thread, and delay no name of the hosts file', async (t) => {
  const world = scene({ '/etc/hosts': `${EXIT} other Listed # a.example` }, {});
  t.same([await world.lookup('listed'), world.used], [[EXIT], []]);
  world.uplinks = [];
  t.same([await world.lookup('a.example'), await world.lookup('b.example')], ['waits', 'waits']);
  t.same([await world.lookup('listed'), world.system], [[EXIT], ['listed', 'a.example', 'listed']]);
});

t.test('a dial gets the addresses from before the restart, and waits for no lookup', async (t) => {
  const stored = formatRemembered([NAME, EXIT, 'unknown'], (host) => (host === 'unknown' ? [] : [EXIT]));
  const asked: unknown[] = [];
  const resolver = createResolver({
    clock: new VirtualTime().clock(),
    remembered: parseRemembered(stored),
    lookup: (...question) => new Promise(() => asked.push(question)),
    changed() {},
    failed() {},
  });
  t.same([await resolver.lookup(NAME), asked], [[EXIT], [[NAME, EXIT]]]);
  for (const damaged of ['', stored.slice(0, -3), '{}', '[[1,2]]', '[["a",["b"]]]'])
    t.same([...parseRemembered(damaged).values()].flat(), [], damaged);
});

t.test('a damaged or foreign answer gives no wrong address', async (t) => {
  const query = encodeQuery(7, NAME, 1) ?? Buffer.alloc(0);
  const answer = answerQuery(query, ZONE);
  t.equal(decodeAnswer(encodeQuery(8, NAME, 1) ?? query, answer), undefined);
  t.equal(decodeAnswer(encodeQuery(7, 'edit.example', 1) ?? query, answer), undefined);
  t.equal(encodeQuery(7, 'a..b', 1), undefined);
  const cut = Array.from(answer, (_, length) => decodeAnswer(query, answer.subarray(0, length)) ?? []);
  t.same(cut.flat(), []);
  t.doesNotThrow(() => {
    for (let at = 0; at < answer.length; at += 1)
      for (const byte of [0, 63, 0xc0, 0xff]) decodeAnswer(query, Buffer.from(answer).fill(byte, at, at + 1));
  });
});
