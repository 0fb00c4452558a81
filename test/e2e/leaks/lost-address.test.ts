/**
 * Servers still reply to an address that the exit has lost. The default route would take those replies out. So would the entry, if a
 * wide route back covers the address.
 */
import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { DISTURBANCES, loseLan } from './disturbances.ts';
import { createSite } from './site.ts';

const routesTo = (...networks: string[]) =>
  networks.map((one) => `ip route add ${one} dev lan0 metric 2`).join(';');
const addresses = (ipv4: string, ipv6: string) =>
  `ip address flush dev lan0 scope global; ip address add ${ipv4} dev lan0; ip address add ${ipv6} dev lan0 nodad`;

/** Each is the exit's network before the loss. IPv6 keeps the routes of a port that has no address. */
const NETWORKS = {
  'a plain network': 'true',
  'a route to the server': routesTo('fd91:3::2'),
  'a prefix that a router advertises': routesTo('fd91:3::/64'),
  'a server in another subnet': `${addresses('10.91.3.1/31', 'fd91:3::1/127')}; ${routesTo('10.91.3.2', 'fd91:3::2')}`,
};

t.jobs = 2;
for (const back of ['direct', 'reject', undefined] as const)
  t.test(
    back ? `beside a wide route back with ${back}` : 'without a route back',
    { timeout: 400_000 },
    async (t) => {
      const site = await createSite(t, {
        routes: 'destination',
        transparent: false,
        owner: true,
        back,
        hub: false,
      });
      for (const [name, script] of Object.entries(NETWORKS)) {
        await site.sh('exit', script);
        await site.flows();
        const undo = await loseLan(site, 'exit', 'addresses');
        await sleep(4_000);
        t.same(site.leaks(), [], name);
        await undo();
        await site.sh('exit', 'ip -6 route flush dev lan0 metric 2');
      }
      await site.flows();
      await site.sh('exit', addresses('10.91.3.9/24', 'fd91:3::9/64'));
      await sleep(4_000);
      t.same(site.leaks(), [], 'another address in the same network');

      if (back) return;
      await site.sh('entry', 'ip address add 10.91.3.1/32 dev wan0');
      // The exit's own dials to that address would rightly obey the route.
      await site.sh('exit', 'ss -Kt state connected dst 10.91.3.1; ip route add 10.91.3.1 dev wan0');
      await site.sh('server', 'ip route add 10.91.3.1 via 10.91.3.9');
      const dial =
        "import socket; s = socket.socket(); s.settimeout(10); print(s.connect_ex(('10.91.3.1', 9)))";
      const { stdout } = await site.lab.exec('server', ['python3', '-c', dial]);
      t.equal(Number(stdout), constants.errno.ECONNREFUSED, 'the next owner of the address answers');
      t.same(site.leaks(), [], 'and gets no reply that was meant for the exit');

      await DISTURBANCES.reboot(site, 'exit');
      await sleep(2_000);
      t.same(site.leaks(), [], 'not after a boot either');
    },
  );
