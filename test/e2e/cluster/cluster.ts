/** Gives the wizard's hosts the acts and the witnesses of a cluster under test. */
import { cpSync, rmSync } from 'node:fs';
import type { Test } from 'tap';
import { cutLines, findLine } from '../../../ops/lab/uplinks.ts';
import type { Acts, Cluster, End, Line, Site } from '../../cluster/contract.ts';
import { linesOf, servicesOf } from '../../cluster/plan.ts';
import { inForce, run, type World } from '../../cluster/world.ts';
import { type Copy, copyState } from './copies.ts';
import { startWitness } from './witness.ts';
import { createWizardHosts, type WizardHosts } from './wizard.ts';

export type RealCluster = WizardHosts & Cluster;
export type RealWorld = World<RealCluster>;

export const sh = ({ lab }: Pick<WizardHosts, 'lab'>, host: string, script: string) =>
  lab.exec(host, ['sh', '-ec', script]);

export async function addTable(
  hosts: Pick<WizardHosts, 'lab'>,
  host: string,
  name: string,
  chain: string,
): Promise<End> {
  await sh(hosts, host, `nft 'table inet ${name} { chain ${name} { ${chain}; }; }'`);
  return () => sh(hosts, host, `nft delete table inet ${name}`);
}

function actsOf(hosts: WizardHosts): Partial<Acts> {
  const { lab, plan, agentAt, start, replace } = hosts;
  const cut = new Set<Line>();
  let applied = Promise.resolve();
  function applyCuts(): Promise<void> {
    applied = applied.then(() => cutLines(lab, ...cut));
    return applied;
  }
  async function stop(site: Site, how: 'stop' | 'kill'): Promise<void> {
    agentAt(site).kill(how === 'stop' ? 'SIGTERM' : 'SIGKILL');
    await agentAt(site).process.ended;
    await lab.dropDescriptorStore(site);
  }
  return {
    ...{ stop, start, replace },
    restart: (site) =>
      agentAt(site)
        .process.stop(30_000)
        .then(() => start(site)),
    async cut(lines) {
      for (const line of lines) cut.add(line);
      await applyCuts();
      return () => {
        for (const line of lines) cut.delete(line);
        return applyCuts();
      };
    },
    closePorts(site, { udp, carrier }) {
      const devices = `{ ${linesOf(plan, site).map((line) => findLine(lab, line).provider.name)} }`;
      const rules = [
        ...(udp ? ['meta l4proto udp'] : []),
        ...(carrier ? ['meta l4proto { tcp, udp } th dport 61000'] : []),
      ];
      const drops = ['iifname', 'oifname'].flatMap((end) =>
        rules.map((rule) => `${end} ${devices} ${rule} drop`),
      );
      return addTable(
        hosts,
        'core',
        `ports_${site}`,
        `type filter hook forward priority -10; ${drops.join('; ')}`,
      );
    },
    async deleteRoutingRules(site) {
      await sh(
        hosts,
        site,
        `for f in -4 -6; do ip $f rule | grep -E '0x41|lookup 1[01][0-9]{8}' | cut -d: -f1 | xargs -rn1 ip $f rule del pref; done`,
      );
    },
    async addAddresses(site, device, [ipv4, ipv6]) {
      await sh(
        hosts,
        site,
        `ip address add ${ipv4} dev ${device} noprefixroute; ip address add ${ipv6} dev ${device} noprefixroute nodad`,
      );
      return () => sh(hosts, site, `for one in ${ipv4} ${ipv6}; do ip address del $one dev ${device}; done`);
    },
    copy: (site) => copyState(hosts, site),
    async destroy(site) {
      const { dataDir, configDir } = agentAt(site);
      await stop(site, 'kill');
      await run(hosts, site, 'agent', '--cleanup');
      for (const directory of [dataDir, configDir]) rmSync(directory, { recursive: true });
    },
    async restore(site, copy) {
      await run(hosts, site, 'restore', (copy as Copy).backup, '--yes');
    },
    async revert(site, copy) {
      await stop(site, 'kill');
      rmSync(agentAt(site).dataDir, { recursive: true });
      cpSync((copy as Copy).snapshot, agentAt(site).dataDir, { recursive: true });
    },
  };
}

export async function createRealCluster(t: Test, program: readonly string[]): Promise<RealCluster> {
  const hosts = await createWizardHosts(t, program);
  // Traffic that began before the rules would stay direct.
  for (const { name } of servicesOf(hosts.plan)) await inForce(hosts, name);
  return { ...hosts, acts: actsOf(hosts), witnessed: await startWitness(hosts.lab, hosts.plan) };
}
