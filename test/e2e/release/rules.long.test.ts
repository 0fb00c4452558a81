/** Each version takes over the other's connections, its guard in the kernel, and its guard for the next boot. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { createSite } from '../restart/site.ts';
import { eventually } from '../scenes/cluster.ts';

const SERVICES = [
  { hosts: [2], settings: { on_failure: 'reject', keep_source: true } },
  { hosts: [3], settings: {} },
];
const GATEWAYS = ['entry', 'exit'];

t.test('an upgrade from 1.10.0 and the way back', { timeout: 900_000 }, async (t) => {
  const programs = { released: await releaseCommand('1.10.0'), current: arcticCommand() };
  // So the test can delete the guard, as a boot does.
  const env = { FIREWALL_OWNER: '0' };
  const site = await createSite(t, SERVICES, { env, programOf: async () => programs.released });
  const { lab } = site;
  const guardOf = async (host: string) =>
    (await lab.exec(host, ['nft', 'list table inet arctic_guard'])).stdout;
  // Only an exit has rules that differ.
  const isOf = (host: string, version: string, guard: string) =>
    guard.includes('the opener was carried') === (version === 'current' && host === 'exit');

  for (const [version, other] of [
    ['current', 'released'],
    ['released', 'current'],
  ] as const) {
    await site.restart(GATEWAYS, async (host) => {
      const { dataDir, configDir } = site.agentOf(host);
      await lab.exec(host, ['nft', 'delete table inet arctic_guard']);
      await lab.exec(host, [...programs[version], 'agent', '--load-guard'], {
        env: { ...operatorEnvironment(lab.host(host)), DATA_DIR: dataDir, CONFIG_DIR: configDir },
      });
      t.ok(
        isOf(host, other, await guardOf(host)),
        `the ${version} agent loads the ${other} guard of the ${host}`,
      );
      return lab.startAgent(host, { env, program: programs[version], descriptorStore: true });
    });
    for (const host of GATEWAYS)
      await eventually(
        `the guard of the ${host} is that of the ${version} agent`,
        async () => {
          const saved = readFileSync(join(site.agentOf(host).configDir, 'guard.json'), 'utf8');
          return isOf(host, version, saved) && isOf(host, version, await guardOf(host));
        },
        60_000,
      );
    t.same(
      [...site.ends(), ...site.strayPackets()],
      [],
      `every connection moves on with the ${version} agents`,
    );
  }
});
