/** The servers, probes and streams of a company in one lab (traffic.py). */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import type { Lab } from '../../../ops/lab/lab.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { type Company, gatewayOf, type Host, hostIn, hostsOf, type Office } from './offices.ts';
import { namespaceOf, PUBLISHED_PORT, SERVER_PORT } from './wiring.ts';

/** By probe or end of a stream: the sources that it saw. */
export type Seen = Record<string, string | null>;

/** Several datagrams of each stream. */
const LISTEN_MS = 600;

function targetsIn(office: Office): readonly (readonly [Host, number])[] {
  const { segments } = office;
  return [
    ...hostsOf(office).flatMap((host) =>
      host.segment === 'containers' ? [] : [[host, SERVER_PORT] as const],
    ),
    ...(segments.includes('alias') ? [[hostIn(office, 'alias'), SERVER_PORT] as const] : []),
    ...(segments.includes('containers') ? [[gatewayOf(office), PUBLISHED_PORT] as const] : []),
  ];
}

export async function startTraffic(t: Test, lab: Lab, { offices, families, streams }: Company) {
  const child = spawn('python3', ['-S', join(import.meta.dirname, 'traffic.py')], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.teardown(() => child.kill());
  const answers = createInterface(child.stdout)[Symbol.asyncIterator]();
  async function tell(...command: unknown[]) {
    child.stdin.write(`${JSON.stringify(command)}\n`);
    return JSON.parse((await answers.next()).value);
  }
  const pathOf = ({ name }: Host) => namespacePath(namespaceOf(lab, name));
  const hosts = offices.flatMap(hostsOf);
  /** The two hosts of each probe and end. */
  const pairs = new Map<string, readonly Host[]>();

  const probes: Record<string, unknown> = {};
  for (const from of hosts)
    for (const [to, port] of offices.filter((one) => one !== from.office).flatMap(targetsIn))
      for (const family of families)
        for (const protocol of port === SERVER_PORT ? ['tcp', 'udp', 'ping'] : ['tcp', 'udp']) {
          const name = `${protocol} from ${from.name} to ${to.name}, ${to.address(family)} port ${port}`;
          probes[name] = [pathOf(from), protocol, to.address(family), port];
          pairs.set(name, [from, to]);
        }

  const ends: Record<string, unknown> = {};
  for (const [at, { kind, ends: both, family }] of streams.entries()) {
    const [from, to] = both;
    const name = `${kind} ${at} from ${from.name} to ${to.name}, IPv${family}`;
    // A call's ports suggest that the callee is the client.
    const [near, far] = kind === 'trunk' ? [5_060 + at, 5_060 + at] : [4_000 + at, 40_000 + at];
    const any = family === 4 ? '0.0.0.0' : '::';
    const caller = kind === 'trunk' ? from.address(family) : any;
    ends[`${name}, at its start`] = [pathOf(from), caller, near, [to.address(family), far]];
    ends[`${name}, at its end`] = [
      pathOf(to),
      to.address(family),
      far,
      kind === 'trunk' ? [caller, near] : null,
    ];
    for (const end of ['start', 'end']) pairs.set(`${name}, at its ${end}`, both);
  }

  await tell(
    'serve',
    hosts.flatMap((host) => families.map((family) => [pathOf(host), host.address(family), SERVER_PORT])),
  );
  await tell('stream', ends);

  /** Since the last call. */
  const heard = async (): Promise<Seen> =>
    Object.fromEntries(
      Object.entries<string[]>(await tell('heard')).map(([name, all]) => [name, all.join(' and ') || null]),
    );

  return {
    pairs,
    heard,
    /** Runs these probes, and listens to these ends. */
    async look(names: readonly string[]): Promise<Seen> {
      await heard();
      const chosen = Object.fromEntries(
        names.flatMap((name) => (probes[name] ? [[name, probes[name]]] : [])),
      );
      const [probed] = await Promise.all([tell('probe', chosen), sleep(LISTEN_MS)]);
      const seen = { ...probed, ...(await heard()) };
      return Object.fromEntries(names.map((name) => [name, seen[name]]));
    },
  };
}
