/** Connects a company's offices as sites, and runs the programs of router.py. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Lab } from '../../../ops/lab/lab.ts';
import { applied } from '../scenes/barrier.ts';
import { bootstrap, callerOf, createIssuer, joinThrough, type Member } from '../scenes/cluster.ts';
import { type Company, networksOf } from './offices.ts';

/** The result sends a command, and gives its answer. */
export function startPrograms(t: { teardown(end: () => unknown): void }) {
  const child = spawn('python3', [join(import.meta.dirname, 'router.py')], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.teardown(() => child.kill());
  const answers = createInterface(child.stdout)[Symbol.asyncIterator]();
  return async (...command: readonly unknown[]) => {
    child.stdin.write(`${JSON.stringify(command)}\n`);
    return JSON.parse(String((await answers.next()).value));
  };
}

/** The first office is the hub. */
export async function connectOffices(
  lab: Lab,
  { offices, families }: Pick<Company, 'offices' | 'families'>,
  program?: readonly string[],
): Promise<readonly Member[]> {
  const issuer = createIssuer(`${lab.directory}/issuer`);
  const members = await Promise.all(
    offices.map(async ({ name }) => {
      issuer.trustOn(`${lab.host(name).directory}/config`);
      return bootstrap(await lab.startAgent(name, program && { program }), issuer.issue(), name);
    }),
  );
  const [hub, ...branches] = members as [Member, ...Member[]];
  for (const branch of branches) await joinThrough(branch, hub);
  await applied(members);
  for (const [at, office] of offices.entries()) {
    const site = { name: office.name, networks: networksOf(office, families) };
    await callerOf(hub)('POST', '/v1/sites', { ...site, gateway_ids: [members[at]?.identity.peer_id] });
  }
  // The routed network is a star, and its hub filters.
  await callerOf(hub)('POST', '/v1/sites/connect', { direct_paths: 'off' });
  await applied(members);
  return members;
}
