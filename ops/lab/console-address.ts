/** Brings the console of a lab's agent to this host's loopback. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { LabAgent } from './agent.ts';

/** The arguments of the `node` that does it. */
export const publishArguments = async (agent: Pick<LabAgent, 'client'>): Promise<readonly string[]> => [
  fileURLToPath(new URL('./publish.mjs', import.meta.url)),
  (await agent.client()).socketPath,
];

/** The address lasts until `close`, or as long as the lab: also one that is kept after this process ends. */
export async function publishConsole(
  agent: Pick<LabAgent, 'client'>,
): Promise<{ readonly url: string; close(): void }> {
  const child = spawn(process.execPath, await publishArguments(agent), {
    detached: true,
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const [line] = await once(child.stdout, 'data', { signal: AbortSignal.timeout(30_000) });
  child.stdout.destroy();
  child.unref();
  return { url: String(line).trim(), close: () => child.kill() };
}
