/** The shared steps, and those that need a real kernel or a real network. */
import type { Line, Plan } from '../../cluster/contract.ts';
import { enteringAt, linesOf, siteOf } from '../../cluster/plan.ts';
import { lengths, onAgent, onKernel, onLines, STEPS, type Step, type Steps } from '../../cluster/steps.ts';
import { restart } from '../../cluster/upsets.ts';
import { whileFault } from '../../cluster/world.ts';
import { addTable, type RealCluster, sh } from './cluster.ts';
import { intrude } from './intruder.ts';
import { LINE_FAULTS, type LineFault, PAIRED, redial, whileFaulty } from './lines.ts';
import { flood } from './stranger.ts';
import { steal } from './thief.ts';
import { nameWrongUplink } from './wrong-uplink.ts';

/** Longer than the model allows for a restart. */
const AFTER_RESTART_MS = 30_000;
const branches = (plan: Plan) => plan.behindNat;
const { lengths: _, ...atOnceOnLine } = onLines;

const lineStep = (fault: LineFault): Step<RealCluster> => ({
  ...onLines,
  targets: () => fault.targets,
  run: (world, line) => whileFaulty(world, fault, line),
});

const OWN_STEPS: Steps<RealCluster> = {
  ...Object.fromEntries(
    Object.entries<LineFault>(LINE_FAULTS).map(([name, fault]) => [name, lineStep(fault)]),
  ),
  'break the line, and restart an end': {
    ...atOnceOnLine,
    targets: () => PAIRED,
    weight: 3,
    run(world, line: Line) {
      const fault = world.pick(
        Object.values<LineFault>(LINE_FAULTS).filter(({ targets }) => targets.includes(line)),
      );
      const site = world.pick(['hq', 'shop']);
      return whileFaulty(world, fault, line, async () => {
        await world.sleep(3_000);
        await world.inTurn(`agent ${site}`, () => restart(world, site));
        await world.sleep(AFTER_RESTART_MS);
      });
    },
  },
  'let the router redial, and keep its translations': {
    ...atOnceOnLine,
    targets: (plan) => branches(plan).flatMap((site) => linesOf(plan, site)),
    run: (world, line) =>
      world.during([`cut ${line}`, `forgotten ${siteOf(line)}`], () => redial(world, line)),
  },
  'restart the NAT router': {
    targets: branches,
    weight: 1,
    holds: (site) => `router ${site}`,
    run: (world, site) =>
      world.during([`forgotten ${site}`], () =>
        Promise.all(linesOf(world.plan, site).map((line) => world.nat.flush(line))),
      ),
  },
  'flush conntrack': {
    ...onKernel,
    weight: 2,
    run: (world, site) => world.during([`forgotten ${site}`], () => sh(world, site, 'conntrack -F')),
  },
  "remove the tunnel's address": {
    ...onKernel,
    run: (world, site) =>
      world.during([`tampered ${site}`], () => sh(world, site, "ip address flush label 'arctun*'")),
  },
  'start and stop a container engine': {
    ...onKernel,
    lengths,
    async run(world, site) {
      await sh(world, site, 'sysctl -qew net.bridge.bridge-nf-call-iptables=1');
      await sh(world, site, 'ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0');
      const chain = 'type filter hook forward priority 0; oifname docker0 drop';
      await whileFault(world, [], () => addTable(world, site, 'containers', chain));
      await sh(world, site, 'ip link delete docker0');
    },
  },
  'let a firewall drop the clients': {
    targets: (plan) => plan.sites.filter((site) => enteringAt(plan, site).length > 0),
    weight: 1,
    lengths,
    holds: (site) => `firewall ${site}`,
    run(world, site) {
      const ports = world.plan.workloads
        .filter(({ services }) => services[0].entry === site)
        .map(({ port }) => port);
      const chain = `type filter hook input priority 0; iifname lan0 tcp dport { ${ports} } drop`;
      return whileFault(world, [`filtered ${site}`], () => addTable(world, site, 'shield', chain));
    },
  },
  "flood the API's port from the internet": {
    targets: ({ lines, behindNat }) => lines.filter((line) => !behindNat.includes(siteOf(line))),
    weight: 1,
    holds: () => 'stranger',
    run: flood,
  },
  'send packets outside the rights': {
    targets: () => ['shop'],
    weight: 1,
    holds: () => 'intruder',
    run: (world, site) => world.during([`intruded ${site}`], () => intrude(world, site)),
  },
  'send requests and answers outside the rights': {
    ...onAgent,
    targets: branches,
    run: async (world, site) => (await steal(world, site)).map(world.complain),
  },
  'name a wrong uplink, and take it back': { ...onAgent, lengths, targets: branches, run: nameWrongUplink },
};

const isVirtual = ({ needs = [] }: Step): boolean =>
  needs.some((act) => ['freeze', 'reboot', 'stepClock', 'fillDisk'].includes(act));

export const REAL_STEPS: Steps<RealCluster> = {
  ...Object.fromEntries(Object.entries(STEPS).filter(([, step]) => !isVirtual(step))),
  ...OWN_STEPS,
};
