/**
 * Clients move seeded amounts while the agents restart and are killed. The clients are the witnesses of the payload, and the interfaces
 * those of the line. The emulated line has no link-layer header and takes no batches, so its counters are the IP packets on the wire.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import type { Static } from 'typebox';
import { CLIENT_NETWORK, type LinkOptions } from '../../../ops/lab/lab.ts';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import type { Usage } from '../../../src/api/schemas/measurements.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

const AMOUNTS = ['python3', '-S', fileURLToPath(new URL('./amounts.py', import.meta.url))];
const LIMIT_MS = 60_000;
const HOSTS = ['entry', 'exit'] as const;
type Host = (typeof HOSTS)[number];
/** The servers of TCP end in 3, and those of UDP in 2. */
const CLIENTS = ['10.91.1.11', '10.91.1.12', '10.91.1.13', 'fd91:1::11'];
const serversOf = (client: string) => (client.includes(':') ? 'fd91:3::3,fd91:3::2' : '10.91.3.3,10.91.3.2');
const SERVICES = {
  tcp: { from: 0, to: ['10.91.3.3/32', 'fd91:3::3/128'] },
  udp: { from: 0, to: ['10.91.3.2/32', 'fd91:3::2/128'] },
  /** Its route covers the answers of the other two, which must not count for it. */
  back: { from: 1, to: Object.values(CLIENT_NETWORK) },
};

export interface Story {
  readonly seed: number;
  readonly link: LinkOptions;
  readonly transport: 'tcp' | 'kcp';
  readonly killed: Host;
  /** The kill comes over a minute after the last traffic, so it may lose nothing. */
  readonly waits?: boolean;
}

/** By `service NAME up`, `client ADDRESS down`, `line sent` and the like. */
type Figures = Record<string, number>;

export async function witness(t: Test, { seed, link, transport, killed, waits }: Story): Promise<void> {
  const { lab, member } = await createCluster({ link: { ...link, seed }, descriptorStore: true });
  t.teardown(() => lab.destroy());
  const lines = { entry: await watchLine(lab, 'entry'), exit: await watchLine(lab, 'exit') };
  const agentOf = (name: Host) => lab.agents.findLast(({ host }) => host.name === name) ?? member(0).agent;
  const call = (host: Host, ...request: Parameters<ReturnType<typeof callerOf>>) =>
    callerOf({ ...member(HOSTS.indexOf(host)), agent: agentOf(host) })(...request).then(JSON.parse);

  // A deprecated address is no source of answers.
  for (const [host, addresses] of [
    ['client', CLIENTS],
    ['server', ['10.91.3.3', 'fd91:3::3']],
  ] as const)
    for (const address of addresses)
      await lab.exec(host, ['ip', 'address', 'add', address, 'dev', 'eth0', 'preferred_lft', '0']);
  const server = lab.spawn('server', [...AMOUNTS, 'serve']);
  const ids: string[] = [];
  for (const [name, { from, to }] of Object.entries(SERVICES)) {
    const host = HOSTS[from] ?? 'entry';
    const target_peer_id = member(1 - from).identity.peer_id;
    // No byte may bypass a service while an agent is away.
    const service = { name, target_peer_id, transport_type: transport, on_failure: 'reject' };
    const { id } = await call(host, 'POST', '/v1/services', service);
    await call(host, 'POST', `/v1/services/${id}/routes`, {
      routes: to.map((dest_cidr) => ({ priority: 1, dest_cidr })),
    });
    ids.push(id);
  }

  async function carries(): Promise<void> {
    for (const host of HOSTS)
      for (const id of ids)
        await eventually(
          `${host} applies ${id}`,
          async () => {
            const { route_count, status } = await call(host, 'GET', `/v1/services/${id}`);
            return (
              route_count === 2 &&
              ['firewall', 'tproxy', 'iptun'].every((name) => status[name].state === 'applied')
            );
          },
          LIMIT_MS,
        );
    await eventually('the server starts', async () => server.output().includes('ready'), LIMIT_MS);
    await eventually(
      'the tunnel carries',
      () => lab.exec('client', [...AMOUNTS, 'probe', '10.91.3.2']),
      LIMIT_MS,
    );
  }

  const moved: Figures = { 'service back up': 0, 'service back down': 0 };
  let rounds = 0;
  async function move(work: 'burst' | 'stream', meanwhile?: () => Promise<void>): Promise<void> {
    rounds += 1;
    const clients = CLIENTS.map((client) => `${client},${serversOf(client)}`);
    const program = lab.spawn('client', [...AMOUNTS, 'move', work, `${seed}.${rounds}`, ...clients]);
    if (meanwhile !== undefined) {
      await eventually('the clients move', async () => program.output().includes('moving'), LIMIT_MS);
      await meanwhile();
      program.kill('SIGUSR1');
    }
    if ((await program.ended).code !== 0) throw new Error(`a client failed: ${program.output()}`);
    const sums: Record<string, Record<string, Figures>> = JSON.parse(program.output().replace('moving', ''));
    for (const [client, services] of Object.entries(sums))
      for (const [service, ways] of Object.entries(services))
        for (const [way, bytes] of Object.entries(ways))
          for (const key of [`service ${service} ${way}`, `client ${client} ${way}`])
            moved[key] = (moved[key] ?? 0) + bytes;
  }

  function witnessed(host: Host): Figures {
    const { sent, received } = lines[host]();
    // The clients do not see the datagrams that the line loses on either side of the exit's count.
    const isKnown = (key: string) =>
      host === 'entry' || (key.startsWith('service') && !(link.lossPercent && key.includes('udp')));
    const payload = Object.entries(moved).filter(([key]) => isKnown(key));
    return { ...Object.fromEntries(payload), 'line sent': sent, 'line received': received };
  }

  async function measured(host: Host): Promise<Figures> {
    const figures: Figures = {};
    const [sent, received] = host === 'entry' ? ['up', 'down'] : ['down', 'up'];
    for (const by of ['service', 'client', 'peer']) {
      const { rows }: Static<typeof Usage> = await call(host, 'GET', `/v1/usage?by=${by}`);
      for (const row of rows) {
        const key = `${by} ${row.name ?? row.key}`;
        Object.assign(figures, {
          [`${key} ${sent}`]: row.sent_bytes,
          [`${key} ${received}`]: row.received_bytes,
        });
        if (by === 'peer' && row.key !== null)
          Object.assign(figures, {
            'line sent': row.line_sent_bytes,
            'line received': row.line_received_bytes,
          });
      }
    }
    return figures;
  }

  /** Tells a wrong count from bytes that the line, the tunnel or the kernel has dropped. */
  async function losses(): Promise<string> {
    const ofHosts = HOSTS.map(async (host, at) => {
      const metrics = await callerOf({ ...member(at), agent: agentOf(host) })('GET', '/metrics');
      const { stdout } = await lab.exec(host, ['nstat', '-as', '*Errors', '*Discards', '*NoPorts']);
      return [
        `${host}: line ${JSON.stringify(lines[host]())}, kernel ${stdout.match(/^\w+ +\d+/gm) ?? 'none'}`,
        ...(metrics.match(/^arctic_tunnel_\w*(dropped|lost|stray|refused).* [1-9]\d*$/gm) ?? []),
      ];
    });
    return (await Promise.all(ofHosts)).flat().join('\n');
  }

  /** `losable`: the figures that a kill may have lost. */
  async function agrees(host: Host, when: string, losable: Figures = {}): Promise<void> {
    const compare = async () => {
      const figures = await measured(host);
      return Object.entries(witnessed(host)).map(([key, truth]) => {
        const [figure, margin] = [figures[key] ?? 0, truth * (key.startsWith('line') ? 0.03 : 0.01)];
        const isRight = figure <= truth + margin && figure >= truth - margin - (losable[key] ?? 0);
        return { key, truth, figure, isRight };
      });
    };
    // The next reading brings the last bytes.
    await eventually(when, async () => (await compare()).every(({ isRight }) => isRight)).catch(
      () => undefined,
    );
    const rows = await compare();
    const wrong = rows.filter(({ isRight }) => !isRight);
    t.strictSame(wrong, [], `${host}, ${when}`, wrong.length > 0 ? { losses: await losses() } : {});
    t.comment(rows.map(({ key, truth, figure }) => `${key}: ${figure} of ${truth}`).join('\n'));
  }

  await carries();
  await move('burst');
  await move('stream', async () => {
    for (const host of HOSTS) {
      await lab.restartAgent(host);
      await carries();
    }
  });
  await move('burst');
  for (const host of HOSTS) await agrees(host, 'after restarts with open connections');

  // A stop saves all, so only the next agent's bytes are at stake.
  let saved: Figures = {};
  await lab.restartAgent(killed, async () => {
    saved = witnessed(killed);
  });
  await carries();
  await move('burst');
  if (waits) await sleep(65_000);
  const losable = Object.entries(witnessed(killed)).map(([key, now]) => [key, now - (saved[key] ?? 0)]);
  agentOf(killed).kill();
  await agentOf(killed).process.ended;
  await lab.restartAgent(killed);
  await carries();
  await move('burst');
  for (const host of HOSTS)
    await agrees(
      host,
      `after a kill of the ${killed}`,
      host === killed && !waits ? Object.fromEntries(losable) : {},
    );
}
