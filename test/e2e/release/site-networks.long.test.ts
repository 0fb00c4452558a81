/** The marks, the local networks and the blocked networks of sites beside 1.10.0, which ignores all three. */
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { CLIENT_NETWORK, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';
import { agreement } from './mixed-cluster.ts';

const HOSTS = ['entry', 'exit'];
const [FORMER, FORMER_6] = ['10.77.0.0/24', 'fd77::/64'];

t.test('the branch runs 1.10.0, and then the hub does', { timeout: 900_000 }, async (t) => {
  const [released, current] = [await releaseCommand('1.10.0'), arcticCommand()];
  const env = { HEARTBEAT_SECONDS: '1' };
  const { lab, member, members } = await createCluster({
    env,
    agents: HOSTS,
    programOf: async ({ name }) => (name === 'entry' ? released : current),
  });
  t.teardown(() => lab.destroy());
  const run = (line: string, host = 'exit', check = true) =>
    lab.exec(host, [...(host === 'entry' ? released : current), ...line.split(' ')], {
      env: { ...operatorEnvironment(lab.host(host)), ARCTIC_TOKEN: member(HOSTS.indexOf(host)).token },
      check,
      timeout: 120_000,
    });
  const connect = async (cidr: string) => {
    const script = `import errno, socket
s = socket.socket(${cidr.includes(':') ? 10 : 2}); s.settimeout(1)
print(errno.errorcode.get(s.connect_ex(('${cidr.replace(/0?\/\d+/, '9')}', 443))))`;
    return (await lab.exec('exit', ['python3', '-Sc', script])).stdout.trim();
  };
  const isBlocked = async () =>
    (await connect(FORMER)) === 'ECONNREFUSED' && (await connect(FORMER_6)) === 'ECONNREFUSED';
  const stopHub = () => lab.agents.findLast(({ host }) => host.name === 'exit')?.stop();

  await lab.exec('exit', [
    'sh',
    '-ec',
    'ip link add void up type veth; ip link set veth0 up; for family in 4 6; do ip -$family route add default dev void metric 9999; done',
  ]);
  await agreement(members);
  await run(`sites create hq --gateways exit --networks ${SERVER_NETWORK.ipv4}`);
  await run(`sites create paris --gateways entry --networks ${CLIENT_NETWORK.ipv4},${FORMER},${FORMER_6}`);
  await run('sites connect');
  t.match(await run('sites update paris --local-networks 10.78.0.0/24', 'exit', false), {
    code: 2,
    stderr: /entry runs v?1\.10/,
  });
  await run('sites update hq --local-networks 10.78.0.0/24');
  await run(`sites update paris --remove-networks ${FORMER},${FORMER_6}`);
  t.ok(await agreement(members), 'both have the same digest');
  await eventually('the hub blocks both families', isBlocked);
  await stopHub();
  t.ok(await isBlocked(), 'the block outlives the agent');

  await lab.startAgent('exit', { env, program: released });
  await eventually('1.10.0 lifts the block', async () => (await connect(FORMER)) !== 'ECONNREFUSED');
  await stopHub();
  await lab.startAgent('exit', { env, program: current });
  await eventually('it returns with the upgrade', isBlocked);

  await run(`sites update paris --networks ${CLIENT_NETWORK.ipv4},${FORMER}`, 'entry');
  await agreement(members);
  const { stderr } = await run('sites list');
  t.strictSame(
    [FORMER, FORMER_6].map((cidr) => stderr.includes(cidr)),
    [false, true],
    'a site has one of them again',
  );
});
