import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import t, { type Test } from 'tap';
import { DESCRIPTOR_STORE } from '../../../ops/lab/descriptor-store.ts';
import { openDescriptorStore } from '../../../src/agent/descriptor-store.ts';
import { loadAddon } from '../../../src/native/addon.ts';

const addon = loadAddon();
const [PYTHON, ...STORE] = DESCRIPTOR_STORE;

async function serve(t: Test, capacity: number) {
  const name = `arctic-test-${randomUUID()}`;
  const manager = spawn(PYTHON, [...STORE, 'serve', name, String(capacity)]);
  t.teardown(() => void manager.kill());
  await once(manager.stdout, 'data');
  const store = await openDescriptorStore(addon, { NOTIFY_SOCKET: `@${name}` }, process.pid);
  if (store === undefined) throw new Error('no store');
  /** Runs a module as the service, and answers its output. */
  async function successor(source: string): Promise<string> {
    const node = [process.execPath, '--import=tsx', '--input-type=module', '-e', source];
    const child = spawn(PYTHON, [...STORE, 'run', name, ...node], { stdio: ['ignore', 'pipe', 'inherit'] });
    return (await child.stdout.toArray()).join('').trim();
  }
  return { manager, store, successor };
}

function socketPair(t: Test) {
  const ends = new Int32Array(2);
  addon.socketPair(new Uint8Array(ends.buffer));
  const [kept = -1, given = -1] = ends;
  t.teardown(() => void addon.close(kept));
  return { given, isClosed: () => addon.recv(kept, Buffer.alloc(1), 0x40) === 0 };
}

t.test('a store exists only if the manager keeps a descriptor', async (t) => {
  t.equal(await openDescriptorStore(addon, {}, process.pid), undefined, 'no manager');
  t.equal(await (await serve(t, 0)).store.isAvailable(), false, 'a unit without the setting');
  const { manager, store } = await serve(t, 1);
  t.same([await store.isAvailable(), await store.isAvailable()], [true, true], 'the probe frees its place');
  manager.kill();
  await once(manager, 'exit');
  await t.rejects(store.isAvailable(), /NOTIFY_SOCKET: E/);
});

t.test('a successor claims what it knows, and leaves nothing in the store', async (t) => {
  const { store, successor } = await serve(t, 2);
  const pairs = { unknown: socketPair(t), known: socketPair(t) };
  for (const [name, { given }] of Object.entries(pairs)) {
    await store.put(name, given);
    addon.close(given);
  }
  const closed = () => Object.values(pairs).map(({ isClosed }) => isClosed());
  t.same(closed(), [false, false]);
  const output = await successor(`
    import { existsSync, readFileSync } from 'node:fs';
    import { openDescriptorStore } from './src/agent/descriptor-store.ts';
    import { loadAddon } from './src/native/addon.ts';
    const foreign = await openDescriptorStore(loadAddon(), process.env, 1);
    const store = await openDescriptorStore(loadAddon(), process.env, process.pid);
    const fd = store.claim('known');
    const again = store.claim('known');
    store.closeUnclaimed();
    const flags = parseInt(/flags:\\s(\\d+)/.exec(readFileSync('/proc/self/fdinfo/' + fd, 'utf8'))[1], 8);
    console.log(JSON.stringify({
      fd, again, foreign: foreign.claim('known'), closeOnExec: (flags & 0o2000000) !== 0,
      unknownIsOpen: existsSync('/proc/self/fd/3'), hasRoom: await store.isAvailable(),
    }));`);
  t.strictSame(JSON.parse(output), { fd: 4, closeOnExec: true, unknownIsOpen: false, hasRoom: true });
  t.same(closed(), [true, true]);
});
