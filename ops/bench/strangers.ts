/**
 * The CPU and the memory that requests without a credential take from an agent with TLS, with the last release and with this tree.
 *
 *   node --import=tsx ops/bench/strangers.ts [seconds] [pattern of rows]
 *
 * Each row has addresses of its own. CPU is that of the whole agent, and includes the budget's first three seconds.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createCluster } from '../../test/e2e/scenes/cluster.ts';
import { arcticCommand } from '../lab/agent.ts';
import { ROOT } from '../lab/lab.ts';
import { LAST_RELEASE, optimizedRelease } from '../lab/release.ts';
import { describeMachine } from './machine.ts';
import { LOADS } from './stranger-load.ts';

const SECONDS = Number(process.argv[2] ?? 10);
const ROWS = Object.keys(LOADS).filter((name) => new RegExp(process.argv[3] ?? '').test(name));
const TLS = { API_TLS_CERT: 'cert.pem', API_TLS_KEY: 'key.pem' };

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';

/** USER_HZ is 100, so ticks a second are percent. */
function ticks(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
  return Number(fields[11]) + Number(fields[12]);
}

const megabytes = (pid: number): number =>
  Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1_000;

async function measure(name: string, program: readonly string[]): Promise<void> {
  const { lab, member } = await createCluster({ programOf: async () => program });
  try {
    const env = Object.fromEntries(
      Object.entries(TLS).map(([key, file]) => [key, join(lab.directory, file)]),
    );
    const certificate = [
      '-keyout',
      `${env['API_TLS_KEY']}`,
      '-out',
      `${env['API_TLS_CERT']}`,
      '-subj',
      '/CN=entry',
    ];
    await lab.exec('entry', [
      ...'openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'.split(' '),
      ...certificate,
    ]);
    await lab.exec('client', 'ip route add local 10.99.0.0/16 dev lo'.split(' '));
    await lab.exec('entry', 'ip route add 10.99.0.0/16 via 10.91.1.2'.split(' '));
    let { agent } = member(0);
    for (const [index, row] of ROWS.entries()) {
      await agent.stop();
      agent = await lab.startAgent('entry', { program, env, tls: true });
      await sleep(2_000);
      const { pid } = agent.process;
      const [cpu, before, began] = [ticks(pid), megabytes(pid), performance.now()];
      const sender = [
        process.execPath,
        `--import=${import.meta.resolve('tsx')}`,
        join(ROOT, 'ops/bench/stranger-load.ts'),
      ];
      const load = lab.exec(
        'client',
        [...sender, row, `10.99.${index}`, String(SECONDS), member(1).identity.peer_id],
        { timeout: 120_000 },
      );
      let peak = before;
      const watch = setInterval(() => {
        peak = Math.max(peak, megabytes(pid));
      }, 100);
      const { stdout } = await load.finally(() => clearInterval(watch));
      const share = ((1_000 * (ticks(pid) - cpu)) / (performance.now() - began)).toFixed(0);
      console.log(
        `${name.padEnd(10)}${row.padEnd(44)}${share.padStart(4)} % of a core${(peak - before).toFixed(0).padStart(6)} MB  ${stdout.trim()}`,
      );
    }
  } finally {
    await lab.destroy();
  }
}

console.log(describeMachine());
await measure(LAST_RELEASE, await optimizedRelease(LAST_RELEASE));
await measure('this tree', arcticCommand());
