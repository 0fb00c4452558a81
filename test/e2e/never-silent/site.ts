/** Two sites with a service between them. The clients' own record and a capture of the line say what happens to the traffic. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { ROOT, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

export const GATEWAYS = ['entry', 'exit'] as const;
export type Gateway = (typeof GATEWAYS)[number];

const ADDRESSES = {
  client: ['10.91.1.2', 'fd91:1::2'],
  entry: ['10.91.1.1', 'fd91:1::1'],
  exit: ['10.91.3.1', 'fd91:3::1'],
  server: ['10.91.3.2', 'fd91:3::2'],
};
/** A client and the entry itself ask a server; the client also asks the exit itself. */
const PAIRS = { client: [...ADDRESSES.server, ADDRESSES.exit[0]], entry: ADDRESSES.server };
const WAYS = ['new-tcp', 'open-tcp', 'dns', 'call', 'ping'];

export type Site = Awaited<ReturnType<typeof createSite>>;

export async function createSite(
  t: Test,
  settings: object = {},
  program: readonly string[] = arcticCommand(),
) {
  const { lab, member } = await createCluster({ programOf: async () => program, forwardRules: 'skip' });
  t.teardown(() => lab.destroy());
  const memberOf = (host: Gateway) => member(GATEWAYS.indexOf(host));
  const call = async (host: Gateway, ...request: Parameters<ReturnType<typeof callerOf>>) =>
    JSON.parse(
      (await eventually(request.join(' '), () => callerOf(memberOf(host))(...request), 60_000)) || '{}',
    );
  const target_peer_id = memberOf('exit').identity.peer_id;
  const { id } = await call('entry', 'POST', '/v1/services', {
    name: 'web',
    target_peer_id,
    on_failure: 'direct',
    ...settings,
  });
  const routes = Object.values(SERVER_NETWORK).map((dest_cidr) => ({ priority: 1, dest_cidr }));
  await call('entry', 'POST', `/v1/services/${id}/routes`, { routes });
  for (const host of GATEWAYS) await call(host, 'POST', '/v1/cluster/sync', {});

  async function spawn(host: string, file: string, ...argv: string[]) {
    const child = lab.spawn(host, ['python3', '-S', join(ROOT, 'test/e2e', file, 'traffic.py'), ...argv]);
    await eventually(`${argv[0]} on ${host}`, async () => child.output().includes('ready\n'), 60_000);
    return child;
  }
  for (const host of ['server', 'exit'] as const)
    await spawn(host, 'never-silent', 'serve', ...ADDRESSES[host]);
  const capture = await spawn('exit', 'leaks', 'capture', 'wan0');
  const askers = await Promise.all(
    (['client', 'entry'] as const).map(async (host) => {
      const pairs = PAIRS[host].map((to = '') => [ADDRESSES[host][Number(to.includes(':'))], to]);
      const flows = pairs.flatMap((pair) => WAYS.map((way) => `${pair.join('>')}/${way}`));
      return { flows, child: await spawn(host, 'never-silent', 'ask', ...pairs.map((pair) => pair.join())) };
    }),
  );

  return {
    lab,
    id,
    call,
    sh: (host: string, script: string) => lab.exec(host, ['sh', '-ec', script]),
    /** Watches until every flow has had three answers from now on, or for so long. */
    async watch(limitMs: number) {
      const [since, captured] = [Date.now(), capture.output().length];
      const starts = askers.map(({ child }) => child.output().length);
      let unanswered: string[];
      do {
        await sleep(250);
        unanswered = askers.flatMap(({ flows, child }, at) => {
          const notes = child
            .output()
            .slice(starts[at])
            .split('\n')
            .map((line) => line.split(' '));
          return flows.filter(
            (flow) => notes.filter(([name, ms]) => name === flow && Number(ms) >= since).length < 3,
          );
        });
      } while (unanswered.length > 0 && Date.now() < since + limitMs);
      if (!capture.running) throw new Error(`the capture ended: ${capture.output()}`);
      const readable = [...new Set(capture.output().slice(captured).split('\n').filter(Boolean))].slice(0, 4);
      return { unanswered, readable };
    },
  };
}
