/** Agents under the limits of their systemd unit do all that agents do. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { LAB_USER, unitLimits } from '../../../ops/lab/unit-limits.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { manyRoutes, writeThreadOf } from '../scenes/large-write.ts';

interface ServiceAnswer {
  readonly id: string;
  readonly status: Readonly<Record<string, { readonly state: string; readonly reason: string | null }>>;
}

/** Tells over TCP and UDP who it sees. */
const SERVER = `import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
const datagrams = createSocket('udp4').bind(7000);
datagrams.on('message', (_, { address, port }) => datagrams.send(address, port, address));
createServer((socket) => socket.end(socket.remoteAddress)).listen(7000, '::', () => console.log('ready'));
`;
/** What a forbidden system call or path answers. */
const FORBIDDEN = /\b(EPERM|EACCES|EROFS|EAFNOSUPPORT|ENOSYS)\b|not permitted|read-only file system/i;

t.test(
  'the unit forbids nothing that interfaces, engines and tunnels need',
  { timeout: 120_000 },
  async (t) => {
    const { lab, member } = await createCluster({
      programOf: async () => [...(await unitLimits()), ...arcticCommand()],
    });
    t.teardown(() => lab.destroy());
    const [entry, exit] = [member(0), member(1)];
    t.match(
      readFileSync(`/proc/${entry.agent.process.pid}/status`, 'utf8'),
      `Uid:${`\t${LAB_USER}`.repeat(4)}`,
    );
    const script = join(lab.host('server').directory, 'server.mjs');
    writeFileSync(script, SERVER);
    const server = lab.spawn('server', [process.execPath, script]);
    await eventually('server', async () => server.output().includes('ready'));
    const { ipv4, ipv6 } = lab.host('server').address;
    const exitLan = lab.host('exit').interfaces.find(({ name }) => name === 'lan0');

    const call = callerOf(entry);
    const create = async (name: string, cidr: string, more: object): Promise<string> => {
      const text = await call('POST', '/v1/services', {
        name,
        target_peer_id: exit.identity.peer_id,
        ...more,
      });
      const { id } = JSON.parse(text) as ServiceAnswer;
      await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, dest_cidr: cidr }] });
      return id;
    };
    const services = [
      await create('plain', `${ipv4}/32`, {
        transport_type: 'tcp',
        requires_interface: true,
        desired_ipv4_cidr: '10.91.2.77/24',
      }),
      await create('datagrams', `${ipv6}/128`, { transport_type: 'kcp' }),
    ];
    const settled = async (): Promise<boolean> => {
      const answers = await Promise.all(services.map((id) => call('GET', `/v1/services/${id}`)));
      return answers.every((text) =>
        Object.values((JSON.parse(text) as ServiceAnswer).status).every(({ state }) => state === 'applied'),
      );
    };
    await eventually('every reconciler applied', settled);

    const ask = async (program: string): Promise<string> =>
      (await lab.exec('client', [process.execPath, '-e', program])).stdout.trim();
    const connect = (address: string): Promise<string> =>
      ask(`require('node:net').connect(7000, '${address}').on('data', (text) => console.log(String(text)))`);
    t.match(await connect(ipv4), exitLan?.ipv4, 'the server sees the exit');
    t.equal(await connect(ipv6), exitLan?.ipv6, 'and over KCP');
    const datagram = `const socket = require('node:dgram').createSocket('udp4');
      socket.on('message', (text) => { console.log(String(text)); process.exit(); });
      socket.send('x', 7000, '${ipv4}');
      setTimeout(() => process.exit(), 500);`;
    await eventually('a datagram through the tunnel', async () => (await ask(datagram)) === exitLan?.ipv4);
    // The address of an interface is claimed by the pass after the one that made it.
    t.ok(await settled(), await call('GET', `/v1/services/${services[0]}`));
    // An agent whose write thread cannot start writes without it, and reports nothing.
    await Promise.all([
      writeThreadOf(entry.agent),
      call('POST', `/v1/services/${services[0]}/routes`, { routes: manyRoutes(200, 1) }),
    ]);
    for (const { agent } of [entry, exit]) {
      const said = agent.process.output().split('\n');
      t.strictSame(
        said.filter((line) => FORBIDDEN.test(line)),
        [],
        `nothing was refused on ${agent.host.name}`,
      );
    }
  },
);
