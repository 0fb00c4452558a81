/** Decides which tests share a process. */
import { readsWholeTree } from './inputs.ts';
import { runsAlone, tierOf } from './tiers.ts';
import { parseName } from './variants.ts';

/** By tier. Larger batches save little more, and leave a core idle at the end of a run. */
const BATCH_FILES = { quick: 16, slow: 4, long: 1 };
/** So many files share the boot of a kernel, or a build with sanitizers. */
const FILES_OF_A_SYSTEM = 6;

const needsNoHost = (file: string): boolean =>
  /^test\/(unit|simulation)\//.test(file) && !readsWholeTree(file);

/** Names with the same key can share a process, up to a limit. */
function batchOf(name: string): readonly [key: string, limit: number] {
  const { file, variant } = parseName(name);
  if (variant?.command !== undefined && !runsAlone(file)) return [variant.label, FILES_OF_A_SYSTEM];
  const tier = tierOf(file);
  return variant === undefined && needsNoHost(file) ? [tier, BATCH_FILES[tier]] : [name, 1];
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
