/** Three bare agents and their compose file. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { createLab, type ExecResult, type Lab, type LabAgent } from '../../../ops/lab/lab.ts';
import { createIssuer, eventually, type LicenseTerms } from '../scenes/cluster.ts';

t.setTimeout(600_000);

export const FIXTURE = fileURLToPath(new URL('../../../fixtures/compose/three-peers.yaml', import.meta.url));
export const HOSTS = ['entry', 'exit', 'third'] as const;
export const LONG = { timeout: 300_000 } as const;

export interface Scene {
  readonly lab: Lab;
  readonly file: string;
  readonly agents: Map<string, LabAgent>;
  /** The command line on a host, in the directory of the file. */
  arctic(host: string, ...argv: readonly string[]): Promise<ExecResult>;
  /** One that has to end with 0. */
  good(host: string, ...argv: readonly string[]): Promise<string>;
  json<T>(host: string, ...argv: readonly string[]): Promise<T>;
  edit(change: (text: string) => string): void;
  /** Gives the operator of another host the credentials of the first. */
  shareConfig(from: string, to: string): void;
}

/** Three bare agents, a license, and the file that makes a cluster of them. */
export async function createScene(t: Test, terms: LicenseTerms = {}): Promise<Scene> {
  const lab = await createLab({ agents: HOSTS });
  t.teardown(() => lab.destroy());
  const issuer = createIssuer(join(lab.directory, 'issuer'));
  const agents = new Map<string, LabAgent>();
  await Promise.all(
    HOSTS.map(async (name) => {
      issuer.trustOn(join(lab.host(name).directory, 'config'));
      agents.set(name, await lab.startAgent(name));
    }),
  );
  const file = join(lab.directory, 'cluster.yaml');
  copyFileSync(FIXTURE, file);
  writeFileSync(join(lab.directory, 'license.json'), JSON.stringify(issuer.issue(terms)));
  const arctic: Scene['arctic'] = (host, ...argv) =>
    lab.cli(host, argv, { check: false, timeout: 120_000, cwd: lab.directory });
  const good: Scene['good'] = async (host, ...argv) => {
    const result = await arctic(host, ...argv);
    if (result.code !== 0) throw new Error(`arctic ${argv.join(' ')}: ${result.code}\n${result.stderr}`);
    return result.stdout;
  };
  return {
    lab,
    file,
    agents,
    arctic,
    good,
    json: async (host, ...argv) => JSON.parse(await good(host, ...argv, '--json')),
    edit: (change) => writeFileSync(file, change(readFileSync(file, 'utf8'))),
    shareConfig(from, to) {
      const path = (host: string) => join(lab.host(host).directory, 'home', 'copied.yaml');
      const config = join(lab.host(from).directory, 'home', '.config', 'arctic', 'config.yaml');
      writeFileSync(path(to), readFileSync(config), { mode: 0o600 });
    },
  };
}

/** A server behind the exit that tells each client the address it came from. */
export async function answerWhoAsks(lab: Lab): Promise<void> {
  const script = `require('node:http').createServer((request, response) => response.end(request.socket.remoteAddress))
    .listen(8000, '::', () => console.log('ready'))`;
  const server = lab.spawn('server', [process.execPath, '-e', script]);
  await eventually('the server', async () => server.output().includes('ready'));
}

/** Replicated events, which are the configuration and its history. */
export async function configEvents(
  scene: Scene,
  host = 'entry',
): Promise<readonly { id: string; type: string; correlation_id: string }[]> {
  const events = await scene.json<{ id: string; stream: string; type: string; correlation_id: string }[]>(
    host,
    'events',
    'list',
  );
  return events.filter(({ stream }) => stream === 'config');
}

export interface ServiceRow {
  readonly name: string;
  readonly bandwidth_limit_mbps: number;
  readonly routes: readonly {
    readonly priority: number;
    readonly source_cidr: string | null;
    readonly dest_cidr: string | null;
  }[];
}

/** What the cluster is, without what differs from run to run. */
export async function shape(scene: Scene, host = 'entry'): Promise<unknown> {
  const services = await scene.json<ServiceRow[]>(host, 'services', 'list');
  const peers = await scene.json<{ name: string; address: string; state: string }[]>(host, 'peers', 'list');
  const route = (one: ServiceRow['routes'][number]) => `${one.priority} ${one.source_cidr} ${one.dest_cidr}`;
  return {
    peers: peers.map(({ name, address }) => `${name} ${address}`).sort(),
    services: services
      .map(({ name, bandwidth_limit_mbps, routes }) => ({
        name,
        bandwidth_limit_mbps,
        routes: routes.map(route).sort(),
      }))
      .sort((a, b) => a.name.localeCompare(b.name)),
  };
}
