/** Debian's Docker and BIRD run on the gateways of two connected offices. The head office uses a network of Docker's default pool. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import { createMachine } from '../package/machine.ts';
import { applied } from '../scenes/barrier.ts';
import { sourceSeen } from '../scenes/source-echo.ts';
import { createSites, within } from './site.ts';

const page = (name) => readFileSync(join(ROOT, 'ops/docs', name), 'utf8');
/** From the manual of 1.10. They must keep working. */
const FORWARD_RULES = [
  'iptables -A FORWARD -i arctun+ -m conntrack ! --ctstate DNAT -j ACCEPT',
  'iptables -A FORWARD -o arctun+ -j ACCEPT',
];
const [BIRD] = /^ipv4 table [^`]*/m.exec(page('placement.md'));
const SERVER = '172.18.0.2';

t.test('Docker and a routing daemon beside connected offices', { timeout: 1_800_000 }, async (t) => {
  const s = await createSites(
    t,
    { hq: 'public', paris: 'public', spare: 'public' },
    { env: { ROUTE_TABLE: '100' } },
  );
  const { lab } = s;
  const [hq, paris] = s.names.map(s.lanOf);
  const sh = async (host, script) => (await lab.exec(host, ['sh', '-ec', script])).stdout;
  await sh('hq', 'ip address add 172.18.0.1/16 dev lan0');
  await sh(hq.host, `ip address add ${SERVER}/16 dev eth0`);
  for (const [name, networks] of [
    ['hq', [hq.network, '172.18.0.0/16']],
    ['paris', [paris.network]],
  ])
    await s.call('hq', 'POST', '/v1/sites', { name, gateway_ids: [s.idOf(name)], networks });
  await s.call('hq', 'POST', '/v1/sites/connect');
  await applied(s.members);
  await s.memberOf('spare').agent.stop();

  // One machine has the programs. They run with its files, and in the network of a gateway.
  const packages = ['docker.io', 'docker-cli', 'busybox-static', 'bird2'];
  const machine = await createMachine(lab, 'spare', 13, {}, packages, { nests: true });
  t.teardown(() => machine.powerOff());
  await machine.boot();
  await machine.sh('systemctl stop bird; systemctl start containerd');
  const enter = ['nsenter', '--mount', '--pid', '--cgroup', '--uts', machine.inNetwork().at(-1)];
  async function startDocker(name) {
    const socket = `unix:///run/${name}.sock`;
    const argv = (script) => [
      ...enter,
      'env',
      '-i',
      'PATH=/usr/sbin:/usr/bin',
      `DOCKER_HOST=${socket}`,
      'sh',
      '-ec',
      script,
    ];
    const run = async (script) => (await lab.exec(name, argv(script), { timeout: 120_000 })).stdout;
    const daemon = lab.spawn(
      name,
      argv(`exec dockerd -H ${socket} --storage-driver vfs --data-root /var/lib/${name} --exec-root /run/${name} \
        --pidfile /run/${name}.pid --containerd-namespace ${name} --containerd-plugins-namespace ${name}-plugins`),
    );
    // The machine's shutdown would suspend nsenter, and then wait for it.
    t.teardown(() => run(`kill $(cat /run/${name}.pid)`).then(() => daemon.ended));
    await within('Docker starts', () => run('tar -C /usr -c bin/busybox | docker import - box'));
    await run(`iptables -P FORWARD DROP; ${FORWARD_RULES.join(';')}`);
    return { sh: run };
  }
  const [hub, branch] = [await startDocker('hq'), await startDocker('paris')];

  const subnet = await branch.sh(
    `docker network create app >/dev/null; docker network inspect app -f '{{(index .IPAM.Config 0).Subnet}}'`,
  );
  t.equal(subnet.trim(), '172.19.0.0/16', 'Docker skips the remote network');
  t.equal(await sourceSeen(lab, paris.host, SERVER, 'tcp'), paris.address);
  t.equal(await sourceSeen(lab, hq.host, paris.address, 'udp'), hq.address);

  for (const [gateway, own, far] of [
    [branch, paris, hq],
    [hub, hq, paris],
  ])
    for (const network of gateway === branch ? ['bridge', 'app'] : ['bridge']) {
      const run = (script) =>
        gateway.sh(`docker run --rm --network ${network} box /bin/busybox sh -c '${script}'`);
      t.equal((await run(`/bin/busybox nc ${far.address} 7000 </dev/null`)).trim(), own.gateway, network);
      t.match(await run(`/bin/busybox ping -c 1 -w 5 ${far.address}`), '1 packets received');
    }

  await hub.sh(
    'docker run -d --stop-timeout 0 -p 8000:80 box /bin/busybox nc -ll -p 80 -e /bin/busybox echo published',
  );
  const fetch = `python3 -S -c "import socket; print(socket.create_connection(('${hq.gateway}', 8000), 5).recv(99))"`;
  t.match(await within('a published port', () => sh(paris.host, fetch)), 'published');

  await branch.sh(
    `cp /usr/share/bird2/bird.conf /etc/bird; cat >>/etc/bird/bird.conf <<'END'\nrouter id ${paris.gateway};\n${BIRD}\nEND\nmkdir -p /run/bird; bird >/dev/null 2>&1`,
  );
  const learns = (networks) =>
    within(`BIRD has ${networks}`, async () => {
      const known = (await branch.sh('birdc show route table arctic4')).match(/^\S+\/\d+/gm) ?? [];
      return `${known.sort()}` === `${networks}`;
    });
  await t.resolves(learns([hq.network, '172.18.0.0/16']));
  const { id } = (await s.call('hq', 'GET', '/v1/sites')).sites.find(({ name }) => name === 'hq');
  await s.call('hq', 'PUT', `/v1/sites/${id}`, { networks: [hq.network] });
  await t.resolves(learns([hq.network]), 'a removed network is withdrawn');
  t.notMatch(await sh('paris', 'ip route'), '172.18.0.0');
  await s.memberOf('paris').agent.stop();
  await t.resolves(learns([]), 'so are all when the agent stops');
});
