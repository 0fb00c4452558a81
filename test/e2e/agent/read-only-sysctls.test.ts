/** Agents with a container's rights: two capabilities, and a /proc/sys that they cannot write. */

import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { conditionsOf } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { READ_ONLY_SYSCTLS } from '../scenes/contained.ts';
import { serveSourceEcho, sourceSeen } from '../scenes/source-echo.ts';

const CONTAINED = [
  ...READ_ONLY_SYSCTLS,
  ...['setpriv', '--bounding-set=-all,+net_admin,+net_raw,+dac_read_search'],
];
const SERVER = `import socket
s = socket.create_server(('::', 7006), family=socket.AF_INET6)
while True:
    c, source = s.accept(); c.send(source[0].encode()); c.close()`;
/** Its SYN has an extension header with destination options. */
const CLIENT = `import socket, sys
s = socket.socket(socket.AF_INET6); s.settimeout(2)
s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_DSTOPTS, bytes([0, 0, 1, 4, 0, 0, 0, 0]))
s.connect((sys.argv[1], 7006)); print(s.recv(99).decode())`;

t.test('a read-only /proc/sys', { timeout: 120_000 }, async (t) => {
  const { lab, member, members } = await createCluster({
    programOf: async () => [...CONTAINED, ...arcticCommand()],
  });
  t.teardown(() => lab.destroy());
  const call = callerOf(member(0));
  const echo = await serveSourceEcho(lab);
  lab.spawn('server', ['python3', '-c', SERVER]);
  const { ipv4, ipv6 } = lab.host('server').address;
  const { id } = JSON.parse(
    await call('POST', '/v1/services', {
      name: 'web',
      target_peer_id: member(1).identity.peer_id,
      on_failure: 'reject',
      requires_interface: true,
      desired_ipv4_cidr: '10.91.2.77/24',
    }),
  );
  // The route also covers the client, so the guard would drop an answer without the agent's mark.
  const routes = [{ dest_cidr: '0.0.0.0/0', include_local: true }, { dest_cidr: `${ipv6}/128` }];
  await call('POST', `/v1/services/${id}/routes`, {
    routes: routes.map((route) => ({ priority: 100, ...route })),
  });
  t.ok(await echo('tcp'));
  t.ok(await echo('udp'));
  t.equal(await sourceSeen(lab, 'entry', ipv4, 'tcp'), '10.91.3.1', "the entry's own connection");
  t.equal(
    (await eventually('IPv6', () => lab.exec('client', ['python3', '-c', CLIENT, ipv6]))).stdout.trim(),
    lab.host('exit').interfaces.find(({ name }) => name === 'lan0')?.ipv6,
  );
  await t.resolves(applied(members));

  await lab.exec('entry', [
    'nft',
    'add table ip other { chain early { type filter hook prerouting priority -150; ct mark set 7; }; }',
  ]);
  t.ok(await echo('tcp'), 'also where another program writes connection marks');

  const remedies = async (wanted: string): Promise<string> =>
    (await conditionsOf(member(0), wanted)).map(({ remedy }) => remedy).join();
  t.match(await remedies('sysctl-not-tuned'), '--sysctl net.ipv4.tcp_min_rtt_wlen=5');
  t.match(await remedies('sysctl-not-tuned'), '--sysctl net.ipv6.conf.default.accept_ra=0');
  t.equal(await remedies('sysctl-required'), '');

  const sh = async (script: string) =>
    (await lab.exec('entry', ['sh', '-ec', `cd /proc/sys/net/ipv4; ${script}`])).stdout;
  await sh('echo 1 >conf/all/rp_filter');
  await eventually(
    'netlink loosens the filters',
    async () => (await sh('cat conf/arctun*/rp_filter conf/svc_*/rp_filter')) === '2\n2\n',
  );
  t.equal(
    await sh('cd conf/svc_*; cat arp_ignore arp_announce promote_secondaries send_redirects'),
    '1\n2\n1\n0\n',
  );
  t.ok(await echo('udp'), 'beside a strict filter');

  await sh('echo 0 >ip_forward');
  await eventually('the remedy names the flag', async () =>
    (await remedies('sysctl-required')).includes('--sysctl net.ipv4.ip_forward=1'),
  );
  await sh('echo 1 >ip_forward');
  await eventually('the condition ends', async () => (await remedies('sysctl-required')) === '');
  t.ok(await echo('udp'), 'with forwarding');
});
