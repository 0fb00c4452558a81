/** A gateway loses something that its guard might have relied on. Each step returns the step that ends it, unless it is final. */
import { setTimeout as sleep } from 'node:timers/promises';
import { applied } from '../scenes/barrier.ts';
import { eventually } from '../scenes/cluster.ts';
import { DISTURBANCES } from './disturbances.ts';
import type { Site } from './site.ts';

const BRIDGE = 'br-0123456789ab';

/** `docker compose down` deletes the network of a server. The uplink is private, so nothing else tells that it was local. */
export async function loseContainers(site: Site, isRelease: boolean) {
  await site.sh('exit', `ip link add ${BRIDGE} up type veth; ip address add 172.20.0.1/24 dev ${BRIDGE}`);
  await site.call(0, 'POST', `${site.service}/routes`, {
    routes: [{ priority: 1, dest_cidr: '172.20.0.0/24' }],
  });
  const has = (host: string, set: string) =>
    eventually(`the guard of the ${host} has the network`, () =>
      site.sh(host, `nft list table inet arctic_guard | grep -A4 '${set}' | grep -qF 172.20.0.0`),
    );
  await has('entry', 'map m4_d24');
  await (isRelease ? sleep(2_000) : has('exit', 'set inner_ipv4_24'));
  const client = site.spawn('client', 'send', '10.91.1.2', '172.20.0.2');
  await site.sh('exit', `ip link del ${BRIDGE}`);
  await sleep(1_000);
  return () => client.stop(0);
}

/** A modem or a typo gives the entry's uplink an address in the servers' network. A neighbor there takes every packet. */
export async function claimServerNetwork(site: Site) {
  const script = (verb: string) =>
    [
      ['10.91.3.77/24', '10.91.3.2'],
      ['fd91:3::77/64', 'fd91:3::2'],
    ].flatMap(([own, server]) => [
      `ip neighbour ${verb} ${server} lladdr 02:00:00:00:00:77 dev wan0`,
      `ip address ${verb} ${own} dev wan0${own.includes(':') ? ' nodad' : ''}`,
    ]);
  await site.sh('entry', script('add').join(';'));
  await sleep(1_000);
  return () => site.sh('entry', script('del').join(';'));
}

/** The hub becomes a fallback exit with a port at the server. Both servers still answer through the first exit, also to a new client. */
export async function failOver(site: Site) {
  const [hub, server] = [site.members[2], site.lab.host('server').namespace];
  await site.call(2, 'DELETE', site.serviceOfHub);
  await site.sh(
    'hub',
    `ip link add lan1 up type veth peer name eth1 netns ${server}
     ip address add 10.91.9.1/24 dev lan1; ip address add fd91:9::1/64 dev lan1 nodad`,
  );
  await site.sh(
    'server',
    `ip link set eth1 up; ip address add 10.91.9.2/24 dev eth1; ip address add fd91:9::2/64 dev eth1 nodad
     sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1`,
  );
  await site.sh('hub', 'ip route add 10.91.3.0/24 via 10.91.9.2; ip route add fd91:3::/64 via fd91:9::2');
  await site.sh(
    'client',
    'ip address add 10.91.1.77/24 dev eth0; ip address add fd91:1::77/64 dev eth0 nodad',
  );
  await site.call(0, 'PUT', site.service, { fallback_peer_ids: [hub.identity.peer_id] });
  await applied(site.members);
  await site.agents.exit.stop();
  const senders = [
    ['10.91.1.77', '10.91.3.2', '10.91.3.1'],
    ['fd91:1::77', 'fd91:3::2', 'fd91:3::1'],
  ].map((addresses) => site.spawn('client', 'send', ...addresses));
  for (const client of ['10.91.1.77', 'fd91:1::77'])
    await eventually(
      `the fallback exit delivers for ${client}`,
      () => site.sh('hub', `conntrack -L -p udp -s ${client} | grep -q .`),
      60_000,
    );
  await sleep(1_000);
  return async () => {
    await Promise.all(senders.map((one) => one.stop(0)));
    await site.sh('client', 'ip address del 10.91.1.77/24 dev eth0; ip address del fd91:1::77/64 dev eth0');
  };
}

/** Final. A removed host guards nothing, so its agent is dead by then. The servers stream for 5 s after a client's last packet. */
export async function removeEntry(site: Site): Promise<void> {
  const [entry, exit] = site.members;
  await DISTURBANCES.kill(site, 'entry');
  await site.call(1, 'DELETE', `/v1/peers/${entry.identity.peer_id}`);
  await applied([exit]);
  await sleep(700);
  await DISTURBANCES.flush(site, 'exit');
  await sleep(700);
}
