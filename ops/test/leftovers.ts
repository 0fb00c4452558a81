/** The leftovers of a test run: processes, network namespaces, temporary files. */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  arcticNamespaces,
  readRecords,
  removeNamespaces,
  startTimeOf,
  sweepDeadLabs,
} from '../lab/namespaces.ts';

/** Every process of a run carries this variable with the run's name, whoever started it. */
export const RUN_VARIABLE = 'ARCTIC_TEST_RUN';

// Caches of the loader and of Node, not of a test.
const CACHES = /^(tsx-|node-compile-cache|v8-compile-cache|node-coverage)/;

function processesOf(run: string): number[] {
  const mark = `${RUN_VARIABLE}=${run}`;
  return readdirSync('/proc')
    .filter((entry) => /^\d+$/.test(entry) && Number(entry) !== process.pid)
    .filter((pid) => {
      try {
        return readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0').includes(mark);
      } catch {
        // Ended meanwhile, or another user's.
        return false;
      }
    })
    .map(Number)
    .filter((pid) => startTimeOf(pid) !== undefined);
}

function commandOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ').trim();
  } catch {
    return 'ended meanwhile';
  }
}

/** A namespace has its maker's pid in its name, and a lab has its files in the maker's temporary directory. */
function namespacesOf(directory: string, tests: ReadonlySet<number>): string[] {
  const labs = readRecords();
  return arcticNamespaces().filter((name) => {
    const lab = labs.find(({ prefix }) => name.startsWith(`${prefix}-`));
    if (lab !== undefined) return lab.directory.startsWith(`${directory}/`);
    const maker = Number(name.split('-')[1]);
    return tests.has(maker) && startTimeOf(maker) === undefined;
  });
}

/**
 * Finds, names and removes the leftovers of one run, and of no other. `tests`: the pids of its test files. A process that is
 * just ending gets two seconds.
 */
export async function removeLeftovers(
  run: string,
  directory: string,
  tests: ReadonlySet<number>,
): Promise<string[]> {
  let processes = processesOf(run);
  for (let attempt = 0; attempt < 40 && processes.length > 0; attempt += 1) {
    await sleep(50);
    processes = processesOf(run);
  }
  const namespaces = namespacesOf(directory, tests);
  const files = readdirSync(directory).filter((name) => !CACHES.test(name));
  const found = [
    ...processes.map((pid) => `process ${pid}: ${commandOf(pid)}`),
    ...namespaces.map((name) => `network namespace ${name}`),
    ...files.map((name) => `temporary file ${name}`),
  ];
  for (const pid of processes) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // Ended meanwhile.
    }
  }
  sweepDeadLabs();
  removeNamespaces(namespaces);
  return found;
}
