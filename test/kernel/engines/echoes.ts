/** Helpers for the tests of paths that fail in other ways than by losing every packet. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import type { Test } from 'tap';
import type { PathReport } from '../../../src/engines/contract.ts';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';
import { type EngineHost, type Lab, SERVER, startLab } from './lab.ts';
import { whenWarm } from './quiet.ts';

/** A warm lab with an echo server. */
export async function echoLab(t: Test, ...choices: Parameters<typeof startLab>): Promise<Lab> {
  const lab = await startLab(...choices);
  t.teardown(() => lab.stop());
  await lab.serve(4, 5_000, (socket) => socket.pipe(socket));
  await whenWarm(lab);
  return lab;
}

/** Sends so many bytes, and waits for their echo. Throws if the connection is reset. */
export async function echo(socket: Socket, length = 8): Promise<boolean> {
  const sent = randomBytes(length);
  const chunks: Buffer[] = [];
  socket.write(sent);
  for (let left = length; left > 0;) {
    const chunk: Buffer | null = socket.read();
    if (socket.errored) throw socket.errored;
    if (chunk === null) await once(socket, 'readable');
    else left -= chunks[chunks.push(chunk) - 1]?.length ?? 0;
  }
  return Buffer.concat(chunks).equals(sent);
}

export async function connected(lab: Lab): Promise<Socket> {
  const socket = lab.dial(SERVER.v4, 5_000).on('error', () => undefined);
  await echo(socket);
  return socket;
}

export async function msOf(step: Promise<unknown>): Promise<number> {
  const begun = performance.now();
  await step;
  return performance.now() - begun;
}

/** The report on the first or the second line, once it holds. */
export async function reportOn(
  host: EngineHost,
  line: 0 | 1,
  transport: PathReport['transport'],
  holds: (report: PathReport) => boolean = () => true,
): Promise<PathReport | undefined> {
  let report: PathReport | undefined;
  async function look(): Promise<boolean> {
    report = (await host.stats()).paths.filter((one) => one.transport === transport)[line];
    return report !== undefined && holds(report);
  }
  await until(look, `the report on ${transport} holds`, 40);
  return report;
}
