/** The text of TESTED.txt: what the gate has proved for a commit, and what only the soak covers. */
import { storedCases } from '../test/cases.ts';
import { readInputs, treeFiles } from '../test/inputs.ts';
import { type Result, STOPPED } from '../test/results.ts';
import { historiesOf, newSeeds } from '../test/soak-choice.ts';
import { isTest, readSources } from '../test/sources.ts';
import { RUNNER_SETTINGS, searches, soakSuite } from '../test/suite.ts';
import { tierOf } from '../test/tiers.ts';
import type { Candidate } from './gate.ts';

const STATES = ['passed on this code', 'passed on other code', 'failed', 'never ran'] as const;

function groupOf(name: string): string {
  const [, file = name, label] = /^(\S+\.test\.ts) (.+)$/.exec(name) ?? [];
  if (!isTest(file)) return 'checks';
  return label?.replace(/^with SEEDS=.*/, 'with stored seeds') ?? `${tierOf(file)} tier`;
}

function summary<T extends { readonly name: string }>(
  all: readonly T[],
  text: (own: T[]) => string,
): string[] {
  return [...new Set(all.map(({ name }) => groupOf(name)))].map(
    (group) => `  ${group}: ${text(all.filter(({ name }) => groupOf(name) === group))}`,
  );
}

const minutes = (ms: number): string => `${(ms / 60_000).toFixed(1)} min`;

/** `proof`: the results that the gate has accepted. Files run side by side, so their sum is more than the time of the run. */
export function testedList(
  root: string,
  { version, commit }: Candidate,
  proof: readonly Result[],
  record: readonly Result[],
): string {
  const sources = readSources(root, treeFiles(root));
  const inputsOf = readInputs(root, RUNNER_SETTINGS);
  const histories = historiesOf(record);
  const proved = new Set(proof.map(({ name }) => name));
  const soaked = [
    ...new Set([...storedCases(root), ...searches(sources).map(newSeeds), ...soakSuite(sources)]),
  ]
    .filter((name) => !proved.has(name))
    .map((name) => {
      // The history of a search includes its stored cases.
      const last =
        histories.get(name)?.last ?? record.findLast((one) => one.name === name && one.inputs !== STOPPED);
      const [current, other, failed, never] = STATES;
      if (last === undefined) return { name, state: never, day: '' };
      const state = !last.passed ? failed : last.inputs === inputsOf(last.name) ? current : other;
      return { name, state, day: last.at?.slice(0, 10) ?? '' };
    });
  return [
    `Arctic ${version}, commit ${commit}`,
    '',
    'The release gate passed these tests on this code, with fixed seeds:',
    ...summary(proof, (own) => {
      const sum = (field: 'ms' | 'cpuMs'): string => minutes(own.reduce((all, one) => all + one[field], 0));
      return `${own.length} passed, ${sum('ms')}, ${sum('cpuMs')} of CPU`;
    }),
    '',
    'Only the soak covers these tests. The release did not wait for them. This is the last run of each:',
    ...summary(soaked, (own) =>
      STATES.map((state) => [own.filter((one) => one.state === state).length, state] as const)
        .flatMap(([count, state]) => (count > 0 ? `${count} ${state}` : []))
        .join(', '),
    ),
    '',
    'Release gate',
    ...proof.map(({ name, ms, host }) => `${name}\t${(ms / 1_000).toFixed(1)} s\t${host}`),
    '',
    'Soak',
    ...soaked.map(({ name, state, day }) => `${name}\t${state}\t${day}`.trimEnd()),
    '',
  ].join('\n');
}
