import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { FAR, makeOneArmed, NEAR } from '../scenes/one-armed.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';

const PAGE = readFileSync(join(ROOT, 'ops/docs/placement.md'), 'utf8');
const [, POLICY_ROUTE = ''] = [...PAGE.matchAll(/```sh\n([^`]+)```/g)].map(([, block]) => block);
const FAR6 = 'fd91:21::/64';
/** More specific than the router's own route to the far site. */
const HALVES = ['10.91.21.0/25', '10.91.21.128/25'];

t.test('doctor names the faults of an entry beside its router', { timeout: 400_000 }, async (t) => {
  const cluster = await createCluster({ agents: ['entry', 'exit', 'spare'] });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  await makeOneArmed(lab);
  const site = siteOf(lab, member(0), member(1));
  const { sh } = site;
  const service = await site.route([FAR.network, FAR6]);
  await callerOf(member(0))('POST', `${service}/routes`, {
    routes: [{ priority: 100, source_cidr: '10.91.9.0/24', dest_cidr: FAR.network }],
  });
  t.teardown(await site.serve('server', 80));
  const isSeenAs = (host: string, address: string) =>
    eventually(
      `the server sees ${host} as ${address}`,
      async () => (await site.ask(FAR.server, 80, host, 3_000)) === address,
      60_000,
    );
  const arctic = [operator(cluster, 0), operator(cluster, 1)] as const;
  /** Waits until doctor has exactly these findings about routing and peers, and gives the first. */
  const finds = (host: 0 | 1, ...codes: string[]) =>
    eventually(
      `doctor names ${codes}`,
      async () => {
        const { stdout } = await arctic[host]('doctor', '--json');
        const found = JSON.parse(stdout).findings.filter(({ code }: { code: string }) =>
          /loop|unrouted|bridged|unused|^peer-/.test(code),
        );
        if (found.map(({ code }: { code: string }) => code).join() !== codes.join())
          throw new Error(JSON.stringify(found));
        return found[0] ?? {};
      },
      60_000,
    );
  const follow = (host: string, { remedy }: { remedy: string }) =>
    sh(host, /'(ip route [^']+)'/.exec(remedy)?.[1] ?? 'false');
  const routerRoutes = (verb: string) =>
    sh('core', HALVES.map((half) => `ip route ${verb} ${half} via ${NEAR.entry}`).join(';'));

  await isSeenAs('entry', FAR.exit);
  await isSeenAs('client', NEAR.client);
  await finds(0, 'service-unused');
  t.match(
    (await arctic[0]('which', FAR.server, '--from', NEAR.client)).stdout,
    /^Now: if its packets reach entry, encrypted/m,
  );

  // Gossip of the third host would otherwise pass the entry, and count as a use of the service.
  await sh('core', `ip route add ${FAR.network} dev lan1 table 22; ip rule add from 10.91.22.1 lookup 22`);
  await routerRoutes('add');
  t.match(await finds(0, 'peer-routing-loop', 'service-unused'), {
    severity: 'critical',
    text: `the router ${NEAR.router} returns packets for ${FAR.exit} to this host`,
  });
  await sh('core', `ip route add ${FAR.exit} dev lan1`);
  t.match((await finds(0, 'service-routing-loop', 'service-unused')).text, FAR.network);
  await routerRoutes('delete');
  await sh('core', 'ip route add fd91:21::8000:0:0:0/65 via fd91:20::1');
  t.match((await finds(0, 'service-routing-loop', 'service-unused')).text, FAR6);
  await sh('core', 'ip route delete fd91:21::8000:0:0:0/65');

  await sh('entry', 'ip -6 route delete default');
  await follow('entry', await finds(0, 'service-network-unrouted', 'service-unused'));
  await finds(0, 'service-unused');
  await sh(
    'exit',
    `for peer in ${NEAR.entry} 10.91.22.1; do ip route add $peer via 10.91.21.254; done
     ip route delete default; echo 2 >/proc/sys/net/ipv4/conf/all/rp_filter`,
  );
  await follow('exit', await finds(1, 'service-network-unrouted'));
  await finds(1);
  // The other routes name no source, so doctor can't know their clients. With forward rules, rp_filter checks their TCP too.
  await sh('exit', `ip route add ${NEAR.network} via 10.91.21.254`);

  await sh(
    'entry',
    `ip link add br0 up type bridge; ip link add vm0 up master br0 type veth peer name vm1
     ip address flush wan0; ip link set wan0 master br0; ip link set br0 address 02:00:00:00:00:10
     ip address add ${NEAR.entry}/24 dev br0; ip route add default via ${NEAR.router}; ip route replace ${FAR6} dev br0`,
  );
  await sh('core', 'ip neighbour flush all');
  t.match((await finds(0, 'service-bridged')).text, /bridge br0 \(.*vm0/);

  await sh(
    'core',
    POLICY_ROUTE.replaceAll('10.2.0.0/24', FAR.network)
      .replaceAll('10.1.0.10', NEAR.entry)
      .replace(/^sysctl -w (.*)$/m, (_, keys: string) =>
        keys.replace(/([\w.]+)=0/g, (_, key: string) => `echo 0 >/proc/sys/${key.replaceAll('.', '/')};`),
      ),
  );
  await isSeenAs('client', FAR.exit);
  await finds(0);
  await member(1).agent.stop();
  await isSeenAs('client', NEAR.client);
  t.match((await arctic[0]('status')).stdout, /bypassed and NOT encrypted/);
});
