/** The counters of the native threads, as TypeScript reads them. */
import { createSocket } from 'node:dgram';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { statsOf } from '../../../../src/engines/iptun/peer-stats.ts';
import { encodePeer, encodeSnapshot } from '../../../../src/engines/iptun/snapshot.ts';
import { NO_TOTALS, type Reading, updated } from '../../../../src/engines/iptun/totals.ts';
import { loadAddon, READABLE } from '../../../../src/native/addon.ts';
import { AF_INET, encodeSockaddr } from '../../../../src/native/sockaddr.ts';

const SOCK_DGRAM = 2;

t.test('the first reading names every counter, and later ones only the changes', async (t) => {
  const addon = loadAddon();
  const socket = addon.socket(AF_INET, SOCK_DGRAM, 0);
  addon.bind(socket, encodeSockaddr('127.0.0.1', 0));
  const slot = addon.tunnelOpen(socket, 0, 1);
  t.teardown(() => {
    addon.tunnelClose(slot);
    addon.close(socket);
  });
  // Without a key the threads send nothing.
  const apply = (address: string, token: number) => {
    const paths = { endpoint: { to: { address, port: 9 }, token }, calls: 0, further: [] };
    const peer = { id: 7, policy: 7, largestDatagram: 1_472, paths, receive: [], limits: [] };
    addon.tunnelApply(slot, encodeSnapshot([encodePeer({ ...peer, tun: undefined, send: undefined })]));
    return (JSON.parse(addon.tunnelRead(slot)) as Reading).peers;
  };
  const [first = { id: 0 }] = apply('192.0.2.1', 1);
  t.strictSame(first.paths, [{ ...NO_TOTALS, endpoint: { address: '192.0.2.1', port: 9 } }]);
  const named = new Proxy(updated(undefined, first), {
    get: (totals, name) => Reflect.get(totals, name) ?? t.fail(`no counter ${String(name)}`),
  });
  const facts = { peerId: 'b', device: '', since: 0, epoch: 0, aead: 1, phase: 'up', mtu: 0 } as const;
  statsOf({ ...facts, endpoint: undefined, heardAt: undefined }, named, 0);
  t.equal(named.opensAegis, 0);

  t.strictSame(apply('192.0.2.1', 1), []);
  const endpoint = { address: '2001:db8::1', port: 9 };
  const [moved = { id: 0 }] = apply(endpoint.address, 2);
  t.strictSame(moved, { id: 7, paths: [{ number: 0, onFreshPort: 0, roams: 0, endpoint }] });
  t.strictSame(updated(named, moved).paths, [{ ...NO_TOTALS, endpoint }]);
});

t.test('the bell rings once for each arming, and only after work', async (t) => {
  const addon = loadAddon();
  const socket = addon.socket(AF_INET, SOCK_DGRAM, 0);
  addon.bind(socket, encodeSockaddr('127.0.0.1', 0));
  const bound = Buffer.alloc(16);
  addon.getsockname(socket, bound);
  const port = bound.readUInt16BE(2);
  const slot = addon.tunnelOpen(socket, 0, 1);
  let rings = 0;
  const watch = addon.pollStart(addon.tunnelBell(slot, 0), READABLE, () => {
    rings += 1;
    addon.tunnelBell(slot, 0);
  });
  const sender = createSocket('udp4');
  t.teardown(() => {
    sender.close();
    addon.pollStop(watch);
    addon.tunnelClose(slot);
    addon.close(socket);
  });
  const sendUntilCounted = async (count: number) => {
    sender.send('a stray datagram', port, '127.0.0.1');
    do await sleep(100);
    while (JSON.parse(addon.tunnelRead(slot)).foreign < count);
    await sleep(100);
  };
  await sendUntilCounted(1);
  addon.tunnelBell(slot, 1);
  await sleep(200);
  t.equal(rings, 0);
  await sendUntilCounted(2);
  await sendUntilCounted(3);
  t.equal(rings, 1);
});
