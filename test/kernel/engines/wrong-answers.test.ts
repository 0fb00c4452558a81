/** Portals, proxies and firewalls answer in place of the exit. That is a failure of the path, and no sign of the exit's life or end. */
import { once } from 'node:events';
import { createServer, Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { loadAddon } from '../../../src/native/addon.ts';
import { openDialer, openListener } from '../../../src/native/transparent.ts';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';
import { connected, echo, echoLab, msOf, reportOn } from './echoes.ts';
import { type Lab, SERVER, SERVICES } from './lab.ts';
import { lengthen, lineOf } from './line.ts';
import { whenWarm } from './quiet.ts';

t.jobs = 3;
t.setTimeout(300_000);
const scene = (name: string, run: (t: Test) => Promise<void>) => t.test(name, { timeout: 120_000 }, run);

/** New connections to the exit's port on the first line get to `handle`. The entry restarts, so that it has no older ones. */
async function intercept(t: Test, lab: Lab, handle: (socket: Socket) => void): Promise<void> {
  const { exit } = lab.spaces;
  const server = createServer((socket) => handle(socket.on('error', () => undefined).unref()));
  server.listen({ fd: openListener(loadAddon(), { address: '0.0.0.0', port: 81, netnsPath: exit.path }) });
  t.teardown(() => server.close());
  await once(server, 'listening');
  await exit.exec(
    'nft',
    'table ip portal { chain in { type nat hook prerouting priority -100; iifname n0 tcp dport 61000 redirect to :81; }; }',
  );
  await lab.restart('entry', {});
}

/** A transparent proxy on the first line. While it is mute, it takes all data and passes none on. */
async function proxy(t: Test, lab: Lab) {
  const state = { isMute: false, sockets: [] as Socket[] };
  await intercept(t, lab, (near) => {
    const fd = openDialer(loadAddon(), { sourceAddress: '0.0.0.0', netnsPath: lab.spaces.exit.path });
    const far = new Socket({ fd, ...{ manualStart: true } })
      .connect({ host: '127.0.0.1', port: 61_000 })
      .unref();
    state.sockets.push(near, far);
    for (const [from, to] of [[near, far] as const, [far, near] as const]) {
      from.on('error', () => undefined).on('data', (bytes) => state.isMute || to.write(bytes));
      from.on('close', () => state.isMute || to.end());
    }
  });
  await whenWarm(lab);
  return state;
}

const PORTALS: Record<string, (socket: Socket) => void> = {
  redirects: (socket) =>
    socket.resume().end('HTTP/1.1 302 Found\r\nLocation: http://192.0.2.1/top-up\r\n\r\n'),
  closes: (socket) => socket.resume().end(),
  'says nothing': (socket) => socket.resume(),
};

for (const [name, handle] of Object.entries(PORTALS))
  scene(`a portal that ${name} fails only its own path`, async (t) => {
    const lab = await echoLab(t, 'tcp', false, true);
    await intercept(t, lab, handle);
    for (let count = 0; count < 4; count += 1) t.ok(await echo(await connected(lab), 100_000));
    const failed = await reportOn(lab.entry, 0, 'tcp', ({ phase }) => phase === 'down');
    t.has(failed, { cause: 'foreign', heardAgo: null, carries: false });
    t.ok((failed?.failingFor ?? 0) >= 4_000);
    t.match(await reportOn(lab.entry, 1, 'tcp'), { phase: 'up', heardAgo: Number, cause: undefined });
  });

scene('flows leave a proxy that acknowledges and passes nothing on', async (t) => {
  const lab = await echoLab(t, 'tcp', false, true);
  const mend = await lineOf(lab).kill(1);
  const state = await proxy(t, lab);
  const socket = await connected(lab);
  await mend();
  await reportOn(lab.entry, 1, 'tcp', ({ phase }) => phase === 'up');
  await echo(socket);
  state.isMute = true;
  const pause = await msOf(echo(socket));
  t.ok(pause < 5_000, `after ${pause} ms`);
  await t.resolves(
    reportOn(lab.entry, 0, 'tcp', ({ phase, cause }) => phase === 'down' && cause === 'foreign'),
  );
});

scene('a proxy that closes all links does not end a flow', async (t) => {
  const lab = await echoLab(t, 'tcp');
  const state = await proxy(t, lab);
  const socket = await connected(lab);
  state.isMute = true;
  for (const one of state.sockets) one.end();
  await sleep(700);
  for (const one of state.sockets) one.destroy();
  state.isMute = false;
  t.ok(await echo(socket));
});

scene('a firewall that resets links and refuses dials does not end a flow', async (t) => {
  const lab = await echoLab(t, 'tcp');
  const socket = await connected(lab);
  await sleep(500);
  const { exit } = lab.spaces;
  await exit.exec(
    'nft',
    'table inet closed { chain in { type filter hook input priority 0; tcp dport 61000 reject with tcp reset; }; }',
  );
  const echoed = echo(socket).catch(String);
  await until(async () => ((await lab.entry.stats()).carriers['exit']?.failed ?? 0) > 3, 'dials fail');
  await sleep(1_000);
  await exit.exec('nft', 'delete table inet closed');
  t.equal(await echoed, true);
});

/** More downloads than there are idle links. Answers the errors that have ended them. */
async function downloads(lab: Lab): Promise<readonly string[]> {
  const errors: string[] = [];
  await lab.serve(4, 5_001, (socket) => {
    const timer = setInterval(() => socket.write('x'.repeat(3_000)), 20);
    socket.on('close', () => clearInterval(timer));
  });
  const sockets = Array.from({ length: 24 }, () => lab.dial(SERVER.v4, 5_001));
  for (const socket of sockets) socket.resume().on('error', ({ message }) => errors.push(message));
  await until(() => sockets.every(({ bytesRead }) => bytesRead > 30_000), 'the downloads run');
  await whenWarm(lab);
  return errors;
}

scene('busy flows outlast such a firewall, and end with the exit', async (t) => {
  const lab = await echoLab(t, 'tcp');
  await lengthen(t, lab, 100, 5);
  const errors = await downloads(lab);
  await sleep(2_000);
  const { exit } = lab.spaces;
  await exit.exec(
    'nft',
    'table inet closed { chain in { type filter hook input priority 0; tcp dport 61000 reject with tcp reset; }; }',
  );
  await sleep(3_000);
  await exit.exec('nft', 'delete table inet closed');
  const flows = async () => (await lab.entry.stats()).services[SERVICES.plain.id]?.entry.detail;
  await until(async () => (await flows())?.suspended === 0, 'no flow waits');
  t.same(errors, []);
  await whenWarm(lab);
  await sleep(2_000);
  await lab.exit.kill();
  await t.resolves(until(() => errors.length === 24, 'all are reset', 5));
});

scene('a router that refuses dials does not end the flows of an exit that restarts behind it', async (t) => {
  const lab = await echoLab(t, 'tcp', true);
  const socket = await connected(lab);
  await lab.spaces.exit.exec(
    'nft',
    'table inet router { chain in { type filter hook prerouting priority -60; tcp dport 61000 ct state new reject with tcp reset; }; }',
  );
  await lab.handOver('exit', () => sleep(3_000));
  t.ok(await echo(socket));
});

scene('a refusal at a wrong address does not end the flows of an exit that restarts', async (t) => {
  const lab = await echoLab(t, 'tcp');
  const socket = await connected(lab);
  const { exit } = lab.spaces;
  await exit.exec('ip', 'address', 'add', '10.71.2.9/24', 'dev', 'n0');
  await exit.exec(
    'nft',
    'table inet router { chain in { type filter hook input priority 0; ip daddr 10.71.2.9 meta l4proto tcp reject with tcp reset; }; }',
  );
  const mend = await lineOf(lab).fault('no_dials', 'ip daddr 10.71.2.2 tcp flags syn drop');
  await lab.handOver('exit', async () => {
    await lab.moveExit('10.71.2.9');
    await sleep(2_000);
    await mend();
    await lab.moveExit('10.71.2.2');
  });
  t.ok(await echo(socket));
});
