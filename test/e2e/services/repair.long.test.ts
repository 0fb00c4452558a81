/**
 * The tunnel's repair between real agents, on a line that loses 3 % each way. The witnesses are the client's own record of its
 * numbered packets, and the kernel's count of the bytes on the line.
 */
import t, { type Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

const LINK = { rateMbit: 20, delayMs: 25, lossPercent: 3, queueMs: 100 };
const ECHO = `
const socket = require('node:dgram').createSocket({ type: 'udp4', recvBufferSize: 4e6 });
socket.on('message', (bytes, from) => socket.send(bytes, from.port, from.address)).bind(5004);`;
/** Sends `burst` packets every 20 ms, each filled from its number, and judges the echoes. */
const CALLER = `
const [host, size, burst, seconds] = process.argv.slice(1);
const socket = require('node:dgram').createSocket({ type: 'udp4', recvBufferSize: 4e6 });
const packetOf = (number) => Buffer.alloc(Number(size), String(number).padStart(8, '0'));
const heard = new Set();
const record = { sent: 0, wrong: 0, twice: 0, reordered: 0 };
let newest = -1;
socket.on('message', (bytes) => {
  const number = Number(bytes.toString('latin1', 0, 8));
  record.wrong += !bytes.equals(packetOf(number));
  record.twice += heard.has(number);
  record.reordered += number < newest;
  newest = Math.max(newest, number);
  heard.add(number);
});
const timer = setInterval(() => {
  for (let one = 0; one < burst; one++) socket.send(packetOf(record.sent++), 5004, host);
}, 20);
setTimeout(() => clearInterval(timer), seconds * 1000);
setTimeout(() => {
  console.log(JSON.stringify({ ...record, lossPercent: 100 - (100 * heard.size) / record.sent }));
  socket.close();
}, seconds * 1000 + 1000);`;

async function startSites(t: Test, options: Parameters<typeof createCluster>[0]) {
  const cluster = await createCluster({ link: LINK, ...options });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const isCarried = await serveSourceEcho(lab);
  const service = await siteOf(lab, member(0), member(1)).route([SERVER_NETWORK.ipv4]);
  lab.spawn('server', [process.execPath, '-e', ECHO]);
  await eventually('datagrams are carried', () => isCarried('udp'), 60_000);
  const call = async (size: number, burst: number, seconds: number) => {
    const argv = [lab.host('server').address.ipv4, size, burst, seconds].map(String);
    return JSON.parse((await lab.exec('client', [process.execPath, '-e', CALLER, ...argv])).stdout);
  };
  return { cluster, service, call };
}

for (const threads of ['1', '4'])
  t.test(`${threads} threads repair a lossy line`, { timeout: 600_000 }, async (t) => {
    const { cluster, service, call } = await startSites(t, { env: { TUNNEL_THREADS: threads } });
    const arctic = operator(cluster, 0);
    await call(160, 1, 5);
    for (const [name, size, burst] of [
      ['a call', 160, 1],
      ['a stream of full packets', 1_400, 14],
    ] as const) {
      const record = await call(size, burst, 15);
      t.ok(record.lossPercent < 1, `${name} loses under 1 % instead of 6 %`, record);
      t.match(record, { wrong: 0, twice: 0, reordered: 0 });
    }
    if (threads !== '1') return;

    const id = service.split('/').at(-1) ?? '';
    const history = await arctic('history', id, '--since', '2m');
    t.match(history.stdout, /VoIP loss: +[234][.\d]* % down \(0[.\d]* % after FEC\), [234][.\d]* % up/);
    const tested = JSON.parse((await arctic('services', 'test', id, '--seconds', '1', '--json')).stdout);
    for (const loss of [tested.call_loss.download, tested.call_loss.upload])
      t.ok(loss.before_percent > 0.5 && loss.after_percent < loss.before_percent / 2, 'a line test', loss);

    await callerOf(cluster.member(0))('PUT', service, { bandwidth_limit_mbps: 2 });
    const counters = await watchLine(cluster.lab, 'entry');
    await call(1_400, 6, 5);
    const before = counters().sent;
    await call(1_400, 6, 10);
    const mbit = ((counters().sent - before) * 8) / 10e6;
    t.ok(mbit > 1.5 && mbit < 2.3, 'parity counts towards a bandwidth limit', { mbit });
  });

for (const role of ['entry', 'exit'])
  t.test(`1.11.0 as ${role} exchanges parity with this version`, { timeout: 600_000 }, async (t) => {
    const released = await releaseCommand('1.11.0');
    const { call } = await startSites(t, {
      programOf: async ({ name }) => (name === role ? released : arcticCommand()),
    });
    await call(160, 1, 5);
    const record = await call(160, 4, 10);
    t.ok(record.lossPercent < 1, 'a call loses under 1 % instead of 6 %', record);
    t.match(record, { wrong: 0, twice: 0, reordered: 0 });
  });
