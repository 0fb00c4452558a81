/**
 * Turns a lab of three or more agent hosts into two sites whose agents have one interface, beside a router (`core`):
 *
 *   client 10.91.20.50, entry 10.91.20.1 --- .254 core .254 --- exit 10.91.21.1, server 10.91.21.50
 */
import type { Lab } from '../../../ops/lab/lab.ts';

export const NEAR = {
  network: '10.91.20.0/24',
  entry: '10.91.20.1',
  client: '10.91.20.50',
  router: '10.91.20.254',
};
export const FAR = { network: '10.91.21.0/24', exit: '10.91.21.1', server: '10.91.21.50' };

/** Gives a host an interface in the near (0) or far (1) site. */
export async function plugIn(lab: Lab, host: string, site: number, last: number): Promise<void> {
  await lab.exec('core', [
    'sh',
    '-ec',
    `ip link add ${host} type veth peer name eth0 netns ${lab.host(host).namespace}; ip link set ${host} master lan${site} up`,
  ]);
  await lab.exec(host, [
    'sh',
    '-ec',
    `ip link set eth0 up; ip address add 10.91.2${site}.${last}/24 dev eth0; ip address add fd91:2${site}::${last}/64 dev eth0
     ip route add default via 10.91.2${site}.254; ip route add default via fd91:2${site}::254`,
  ]);
}

export async function makeOneArmed(lab: Lab): Promise<void> {
  for (const [site, [agent, neighbour]] of [
    ['entry', 'client'] as const,
    ['exit', 'server'] as const,
  ].entries()) {
    await lab.exec(agent, ['ip', 'link', 'delete', 'lan0']);
    await lab.exec('core', [
      'sh',
      '-ec',
      `ip address flush wan${site}; ip link add lan${site} address 02:00:00:00:00:0${site + 1} up type bridge; ip link set wan${site} master lan${site}
       ip address add 10.91.2${site}.254/24 dev lan${site}; ip address add fd91:2${site}::254/64 dev lan${site}`,
    ]);
    await plugIn(lab, neighbour, site, 50);
  }
}
