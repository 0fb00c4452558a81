/** Connections outlive each fault of a line. The agents have their default settings. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { LINKS_ON_API_PORT } from '../scenes/closed-ports.ts';
import { learns, renumber } from '../scenes/renumber.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { createSite, read, within } from './site.ts';

t.setTimeout(1_800_000);
const LONG = { timeout: 600_000 };
const FAR = { rateMbit: 100, delayMs: 30 };

for (const onFailure of ['direct', 'reject'] as const)
  t.test(`on_failure ${onFailure} acts on new connections only`, LONG, async (t) => {
    const site = await createSite(t, { onFailure, link: FAR });
    const { lab } = site;
    const isCarried = await serveSourceEcho(lab);
    const ask = 'import socket; print(socket.create_connection(("10.91.3.2", 7000), 9).recv(99))';

    await site.cut(`${LINKS_ON_API_PORT} drop; meta l4proto { tcp, udp } th dport 61000`);
    await site.failedOver();
    await within('a new connection follows on_failure', async () => {
      const { stdout, stderr } = await lab.exec('client', ['python3', '-c', ask], { check: false });
      return onFailure === 'direct'
        ? stdout.includes('10.91.1.2')
        : /Connection(Reset|Refused)Error/.test(stderr);
    });
    site.speak();
    await site.allWait(site.entry);
    await site.mend();
    await site.lives('the carrier port is open again');
    await isCarried('tcp');

    await site.cut();
    await within(
      'the exit is given up',
      async () => (await read(site.entry, `/v1/peers/${site.exit.identity.peer_id}`)).state === 'unreachable',
    );
    await site.mend();
    await site.lives('the line is back');
    await site.finish();
  });

t.test('either agent gets another address', LONG, async (t) => {
  const site = await createSite(t, { link: FAR });
  const { lab, entry, exit } = site;
  let last = 10;
  for (const [mover, other] of [
    [entry, exit],
    [exit, entry],
  ] as const) {
    const { name } = mover.agent.host;
    const address = await renumber(lab, name, ++last);
    await site.lives(`the ${name} has moved`);
    await learns(other, mover, address);

    await site.cut();
    const next = await renumber(lab, name, ++last);
    // By then the agent repeats its own search for a member only every 16 s.
    await sleep(30_000);
    await site.mend();
    await site.lives(`the ${name} has moved during an outage`);
    await learns(other, mover, next);
  }
  await site.finish();
});

t.test('a NAT forgets the links', LONG, async (t) => {
  const site = await createSite(t, { agents: ['entry', 'exit', 'third'] });
  const { lab } = site;
  // As in a home router: later packets of a forgotten connection are dropped, and nobody can dial the entry.
  await lab.exec('core', ['sysctl', '-qw', 'net.netfilter.nf_conntrack_tcp_loose=0']);
  await lab.exec('core', [
    'nft',
    `table ip home {
      chain out { type nat hook postrouting priority srcnat; iifname wan0 masquerade fully-random; }
      chain through { type filter hook forward priority 0; ct state invalid drop; oifname wan0 ct state new drop; }; }`,
  ]);
  await site.lives('a NAT has appeared');
  for (const loose of [0, 1]) {
    await lab.exec('core', ['sysctl', '-qw', `net.netfilter.nf_conntrack_tcp_loose=${loose}`]);
    await lab.exec('core', ['conntrack', '-F']);
    await site.lives(`the NAT has forgotten, and ${loose ? 'gives old links new ports' : 'drops old links'}`);
  }
  t.match((await lab.exec('exit', ['ss', '-Htn', 'sport = :61000'])).stdout, '10.91.21.254');
  await site.finish();
});

t.test('UDP becomes blocked', LONG, async (t) => {
  const site = await createSite(t, { link: FAR });
  const transports = async () => new Set((await site.flows(site.entry)).map(({ path }) => path?.transport));
  t.same(await transports(), new Set(['tcp', 'kcp']));
  await site.cut('meta l4proto udp');
  await site.lives('only TCP passes');
  t.same(await transports(), new Set(['tcp']));
  await site.mend();
  await site.lives('UDP passes again');
  await site.finish();
});

t.test('an agent restarts, and only the entry can dial', LONG, async (t) => {
  const site = await createSite(t, { link: FAR, descriptorStore: true });
  const { lab } = site;
  await lab.exec('exit', [
    'nft',
    'table inet oneway { chain out { type filter hook output priority 0; oifname wan0 tcp dport 8080 drop; }; }',
  ]);
  for (const host of ['exit', 'entry']) {
    await lab.restartAgent(host);
    await site.lives(`the ${host} has restarted`);

    await site.cut();
    await lab.restartAgent(host);
    // By then the regular handshakes are 30 s apart.
    await sleep(25_000);
    await site.mend();
    await site.lives(`the ${host} has restarted during an outage`);
  }
  await site.finish();
});
