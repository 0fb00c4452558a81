/** Runs pauses.py between the lab's client and server. */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Lab } from './lab.ts';

const SCRIPT = ['python3', '-S', fileURLToPath(new URL('./pauses.py', import.meta.url))];

export const PAUSING = ['terminal', 'download', 'call'] as const;
export type Pauses = Record<
  (typeof PAUSING)[number],
  { readonly answers: number; readonly pause: number; readonly error: string | null }
>;

/** `bytesASecond` limits the download; 0 does not. */
export async function watchPauses(lab: Lab, bytesASecond = 0, port = 9100) {
  const server = lab.spawn('server', [...SCRIPT, 'serve', String(port)]);
  while (server.running && !server.output().includes('ready')) await sleep(10);
  const client = lab.spawn('client', [
    ...SCRIPT,
    'run',
    lab.host('server').address.ipv4,
    String(port),
    String(bytesASecond),
  ]);
  while (client.running && !client.output().includes('\n')) await sleep(10);
  return {
    read: (): Pauses => JSON.parse(client.output().split('\n').at(-2) ?? ''),
    forget: () => client.kill('SIGUSR1'),
    async stop(): Promise<void> {
      await Promise.all([client.stop(), server.stop()]);
    },
  };
}
