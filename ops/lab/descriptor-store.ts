/** A descriptor store for each lab host, in the place of systemd's; see descriptor-store.py. */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { LabProcess } from './process.ts';
import type { LabHost } from './topology.ts';

export const DESCRIPTOR_STORE = [
  'python3',
  '-S',
  fileURLToPath(new URL('./descriptor-store.py', import.meta.url)),
] as const;
const NAME = 'arctic-lab-store';
/** FileDescriptorStoreMax= of the unit. */
const CAPACITY = 2;

export function createDescriptorStores(spawn: (host: string, argv: readonly string[]) => LabProcess) {
  const stores = new Map<string, LabProcess>();
  return {
    /** The start of a command line that runs the rest as the service of this host. Starts the store if none runs. */
    async launcher({ name }: LabHost): Promise<readonly string[]> {
      const store = stores.get(name) ?? spawn(name, [...DESCRIPTOR_STORE, 'serve', NAME, String(CAPACITY)]);
      stores.set(name, store);
      while (!store.output().includes('ready')) {
        if (!store.running) throw new Error(`the descriptor store on ${name} ended:\n${store.output()}`);
        await sleep(10);
      }
      return [...DESCRIPTOR_STORE, 'run', NAME];
    },

    async drop({ name }: LabHost): Promise<void> {
      await stores.get(name)?.stop();
      stores.delete(name);
    },
  };
}
