/** The works whose limit is the host and not the line. They use only API operations that every release has. */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { applied } from '../../../test/e2e/scenes/barrier.ts';
import { callerOf, type Member } from '../../../test/e2e/scenes/cluster.ts';
import { compileTool } from '../../lab/build-tools.ts';
import { writeSysctls } from '../../lab/namespaces.ts';
import { socketBytes } from '../../lab/socket-bytes.ts';
import { SERVER, type Sites } from '../lines/sites.ts';
import { upload, type Work } from '../lines/works.ts';

const UDP_PORT = '7700';
const ROUTES = 1_000;
const CHANGES = 10;

function entryOf({ cluster }: Sites): Member {
  if (cluster === undefined) throw new Error('this work needs agents');
  return cluster.member(0);
}

const exchanges = (title: string, mode: string): Work => ({
  title,
  // Otherwise the client and the exit run out of ports.
  prepare: ({ lab }) =>
    Promise.all(
      lab.hosts.map(({ namespace }) =>
        writeSysctls(namespace, {
          'net.ipv4.ip_local_port_range': '10240 60999',
          'net.ipv4.tcp_tw_reuse': '1',
        }),
      ),
    ),
  async run(sites, seconds) {
    const { ops, errors } = await sites.load(mode, 16, seconds, 64, 64);
    return { 'per second': ops / seconds, errors };
  },
});

async function serveDatagrams({ lab }: Sites): Promise<void> {
  lab.spawn('server', [await compileTool('udptool'), 'serve', UDP_PORT]);
}

const flood = (bytes: number): Work => ({
  title: `datagrams of ${bytes} bytes`,
  prepare: serveDatagrams,
  async run({ lab }, seconds) {
    const argv = [await compileTool('udptool'), 'flood', SERVER, UDP_PORT, String(bytes), String(seconds)];
    return { 'per second': JSON.parse((await lab.exec('client', argv)).stdout).steady };
  },
});

/** Times `change` on a new service, which is then deleted. */
const onNewService = (
  title: string,
  change: (addRoutes: (first: number, count: number) => Promise<string>, entry: Member) => Promise<void>,
): Work => ({
  title,
  async run(sites) {
    const [entry, members] = [entryOf(sites), sites.cluster?.members ?? []];
    const call = callerOf(entry);
    const service = { target_peer_id: members[1]?.identity.peer_id, on_failure: 'direct' };
    const path = `/v1/services/${JSON.parse(await call('POST', '/v1/services', service)).id}`;
    const route = (at: number) => ({ priority: 1, dest_cidr: `172.${16 + (at >> 8)}.${at & 255}.0/24` });
    await applied(members);
    const begun = performance.now();
    await change(
      (first, count) =>
        call('POST', `${path}/routes`, {
          routes: Array.from({ length: count }, (_, at) => route(first + at)),
        }),
      entry,
    );
    const seconds = (performance.now() - begun) / 1_000;
    await call('DELETE', path);
    await applied(members);
    return { 'time, s': seconds };
  },
});

/** The scheduler's own count. The ticks of /proc/PID/stat are too coarse for an idle agent. */
const runMs = (pid: number): number =>
  readdirSync(`/proc/${pid}/task`).reduce(
    (sum, task) =>
      sum + Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8'), 10) / 1e6,
    0,
  );

export const HOST_WORKS = {
  requests: exchanges('requests on 16 open connections', 'rr'),
  connections: exchanges('new connections, 16 at a time', 'crr'),
  'small-datagrams': flood(64),
  'large-datagrams': flood(1_372),
  changes: onNewService(`${CHANGES} routes, each applied before the next`, async (addRoutes, entry) => {
    for (let at = 0; at < CHANGES; at += 1) {
      await addRoutes(at, 1);
      await applied([entry]);
    }
  }),
  routes: onNewService(`${ROUTES} routes, until they are applied`, async (addRoutes, entry) => {
    await addRoutes(0, ROUTES);
    await applied([entry]);
  }),
  rest: {
    title: 'an idle entry',
    async run(sites, seconds) {
      const { pid } = entryOf(sites).agent.process;
      const before = runMs(pid);
      await sleep(seconds * 1_000);
      return { 'CPU, % of a core': (runMs(pid) - before) / seconds / 10 };
    },
  },
  memory: {
    title: '200 uploads, at the entry',
    async run(sites, seconds) {
      const load = upload(sites, 200, seconds);
      await sleep(seconds * 900);
      const status = readFileSync(`/proc/${entryOf(sites).agent.process.pid}/status`, 'utf8');
      const sockets = socketBytes((await sites.lab.exec('entry', ['ss', '-Htunam'])).stdout);
      return {
        'agent, MB': (Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1]) * 1_024) / 1e6,
        'socket buffers, MB': sockets / 1e6,
        ...(await load),
      };
    },
  },
} as const satisfies Record<string, Work>;
