/** Gives the wizard's hosts the acts and the witnesses of a cluster under test. */
import { cpSync, rmSync } from 'node:fs';
import type { Test } from 'tap';
import { cutLines, findLine } from '../../../ops/lab/uplinks.ts';
import type { Acts, Cluster, End, Line, Plan, Site } from '../../cluster/contract.ts';
import { SECOND_PATH } from '../../cluster/manual.ts';
import { linesOf, servicesOf } from '../../cluster/plan.ts';
import { call, inForce, retried, run, type World } from '../../cluster/world.ts';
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
  /** The provider's interfaces to a site, as a set of nftables. */
  const devicesOf = (site: Site) =>
    `{ ${linesOf(plan, site).map((line) => findLine(lab, line).provider.name)} }`;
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
    part(a, b) {
      const [here, there] = [a, b].map(devicesOf);
      const drops = `iifname ${here} oifname ${there} drop; iifname ${there} oifname ${here} drop`;
      return addTable(hosts, 'core', `parted_${a}_${b}`, `type filter hook forward priority -10; ${drops}`);
    },
    closePorts(site, { udp, carrier }) {
      const rules = [
        ...(udp ? ['meta l4proto udp'] : []),
        ...(carrier ? ['meta l4proto { tcp, udp } th dport 61000'] : []),
      ];
      const drops = ['iifname', 'oifname'].flatMap((end) =>
        rules.map((rule) => `${end} ${devicesOf(site)} ${rule} drop`),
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

/** A new link is tried through the hub at first. Calls that began there would change their path before the schedule does. */
async function onFirstExits(hosts: WizardHosts): Promise<void> {
  await hosts.sleep(SECOND_PATH.returns);
  for (const { name, entry, exits } of servicesOf(hosts.plan))
    await retried(hosts, `${name} uses its first exit`, async () => {
      const { verdict } = await call(hosts, entry, 'GET', `/v1/services/${hosts.ids[name]}`);
      return verdict.exits?.tcp === hosts.peers[exits[0]] && verdict.exits.fallback === null;
    });
}

export async function createRealCluster(
  t: Test,
  program: readonly string[],
  plan: Plan,
): Promise<RealCluster> {
  const hosts = await createWizardHosts(t, program, plan);
  // Traffic that began before the rules would stay direct.
  for (const { name } of servicesOf(hosts.plan)) await inForce(hosts, name);
  if (plan.layout) await onFirstExits(hosts);
  return { ...hosts, acts: actsOf(hosts), witnessed: await startWitness(hosts.lab, hosts.plan) };
}
