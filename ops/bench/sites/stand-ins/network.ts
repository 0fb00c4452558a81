/** Lets one thread work in many network namespaces. A socket or thread stays in the namespace in which it was made. */
import { dlopen } from 'node:ffi';
import { openSync } from 'node:fs';
import { namespacePath } from '../../../lab/namespaces.ts';

const CLONE_NEWNET = 0x4000_0000;
const { setns } = dlopen('libc.so.6', { setns: { arguments: ['i32', 'i32'], return: 'i32' } }).functions;
let current = -1;

/** The result moves this thread into the namespace. */
export function entranceTo(namespace: string): () => void {
  const fd = openSync(namespacePath(namespace), 'r');
  return () => {
    if (current !== fd && setns(fd, CLONE_NEWNET) !== 0) throw new Error(`cannot enter ${namespace}`);
    current = fd;
  };
}

/** The same add-on, with each call made inside the namespace. */
export const inside = <Addon extends object>(enter: () => void, addon: Addon): Addon =>
  Object.fromEntries(
    Object.getOwnPropertyNames(addon).map((name) => [
      name,
      (...values: unknown[]) => {
        enter();
        return Reflect.apply(Reflect.get(addon, name) as () => unknown, addon, values);
      },
    ]),
  ) as Addon;
