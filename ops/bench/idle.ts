/**
 * Measures the cost of an agent at rest: CPU, memory and traffic of joined agents, and the time of a start.
 *
 *   node --import=tsx ops/bench/idle.ts [seconds] [agents] [tcp|kcp|auto] [silent connections]
 *
 * A transport adds one service. The measurement begins after 75 s, when gossip rests. It misses the hourly renewal of a session.
 */
import './lab-programs.ts';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { createCluster } from '../../test/e2e/scenes/cluster.ts';
import { watchLine } from '../lab/line-counters.ts';
import { record } from './figures/record.ts';
import { describeMachine } from './machine.ts';
import { addService, openSilent } from './tcp-lab.ts';

const SECONDS = Number(process.argv[2] ?? 150);
const AGENTS = Number(process.argv[3] ?? 2);
const [TRANSPORT, CONNECTIONS = '0'] = process.argv.slice(4);
/** USER_HZ; 100 on every Linux this runs on (proc(5)). */
const TICKS = 100;

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';

function cpuSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
  return (Number(fields[11]) + Number(fields[12])) / TICKS;
}

const residentMiB = (pid: number): number =>
  Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024;

const cluster = await createCluster({
  agents: ['entry', 'exit', ...Array.from({ length: AGENTS - 2 }, (_, index) => `host${index}`)],
});
try {
  console.log(describeMachine());
  const server = cluster.lab.host('server').address.ipv4;
  if (TRANSPORT !== undefined) await addService(cluster, TRANSPORT, server);
  await openSilent(cluster.lab, Number(CONNECTIONS));
  const counters = await watchLine(cluster.lab, 'entry');
  await sleep(75_000);
  const start = counters();
  const agents = cluster.members.map(({ agent }) => agent);
  const before = agents.map(({ process }) => cpuSeconds(process.pid));
  await sleep(SECONDS * 1_000);
  const end = counters();
  const bytes = end.sent + end.received - start.sent - start.received;
  console.log(
    `the entry's line: ${((bytes * 86_400) / SECONDS / 1e6).toFixed(1)} MB a day, both directions, with IP headers`,
  );
  agents.forEach(({ process, host }, index) => {
    const used = cpuSeconds(process.pid) - (before[index] ?? 0);
    record('idle', host.name, {
      cpu: (100 * used) / SECONDS,
      memory: residentMiB(process.pid),
      traffic: (bytes * 86_400) / SECONDS / 1e6,
    });
    console.log(
      `${host.name}: ${((100 * used) / SECONDS).toFixed(2)} % of a core at rest, ${residentMiB(process.pid).toFixed(0)} MiB resident`,
    );
  });
  const [first] = agents;
  if (first !== undefined) {
    await first.stop();
    const begun = performance.now();
    await cluster.lab.startAgent('entry');
    console.log(`start to /livez: ${(performance.now() - begun).toFixed(0)} ms`);
  }
} finally {
  await cluster.lab.destroy();
}
