/** Decides which tests share a process. */
import { readsWholeTree } from './inputs.ts';
import { runsAlone, tierOf } from './tiers.ts';
import { parseName } from './variants.ts';

/** Larger batches save little more, and leave a core idle at the end of a run. */
const SMALL_FILES = 16;
/** So many files share the boot of a kernel, or a build with sanitizers. */
const FILES_OF_A_SYSTEM = 6;

const isSmall = (file: string): boolean =>
  /^test\/(unit|simulation)\//.test(file) && tierOf(file) === 'quick' && !readsWholeTree(file);

/** Names with the same key can share a process, up to a limit. */
function batchOf(name: string): readonly [key: string, limit: number] {
  const { file, variant } = parseName(name);
  if (variant?.command !== undefined && !runsAlone(file)) return [variant.label, FILES_OF_A_SYSTEM];
  return variant === undefined && isSmall(file) ? ['small', SMALL_FILES] : [name, 1];
}

/** A group stands at the place of its first name. */
export function groupsOf(names: readonly string[]): string[][] {
  const groups: string[][] = [];
  const open = new Map<string, string[]>();
  for (const name of names) {
    const [key, limit] = batchOf(name);
    const group = open.get(key) ?? [];
    if (group.push(name) === 1) groups.push(group);
    open.set(key, group.length < limit ? group : []);
  }
  return groups;
}
