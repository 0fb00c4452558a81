/** Decides whether a tree may be released. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../package/steps.ts';
import { readInputs } from '../test/inputs.ts';
import type { Result } from '../test/results.ts';
import { gateSuite, RUNNER_SETTINGS } from '../test/suite.ts';

export interface Candidate {
  readonly version: string;
  readonly commit: string;
  /** The version's section of the changelog. */
  readonly notes: string;
}

const SHOWN = 10;

const listed = (lines: readonly string[]): string =>
  [...lines.slice(0, SHOWN), ...(lines.length > SHOWN ? [`and ${lines.length - SHOWN} more`] : [])]
    .map((line) => `\n  ${line}`)
    .join('');

/** Throws unless the tree is exactly a commit whose changelog and tag fit its version. */
export function readCandidate(root: string, tag?: string): Candidate {
  const git = (...argv: string[]): string => run(['git', ...argv], { cwd: root }).trimEnd();
  const changes = git('status', '--porcelain', '--untracked-files=all');
  if (changes !== '')
    throw new Error(`a release is one commit. Commit or remove these files:${listed(changes.split('\n'))}`);
  const version: string = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version;
  if (tag !== undefined && tag !== `v${version}`)
    throw new Error(`the tag is ${tag}, but package.json has version ${version}. Tag it as v${version}.`);
  const [, section = ''] = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').split(/^## /m);
  if (!section.startsWith(`${version}\n`) || !section.includes('\n### Upgrade steps\n'))
    throw new Error(`CHANGELOG.md must begin with a section '## ${version}' that has '### Upgrade steps'.`);
  return { version, commit: git('rev-parse', 'HEAD'), notes: `${section.slice(version.length).trim()}\n` };
}

/**
 * The passed result of every test of the gate for this tree. The variables of the caller do not count, so a run that they narrowed
 * proves nothing. Throws if a result is missing, stale or failed.
 */
export function demandResults(root: string, record: readonly Result[]): Result[] {
  const inputsOf = readInputs(root, RUNNER_SETTINGS);
  const last = new Map(record.map((result) => [result.inputs, result]));
  const known = new Set(record.map(({ name }) => name));
  const suite = gateSuite(root);
  const proof: Result[] = [];
  const lacks: string[] = [];
  for (const name of suite) {
    const result = last.get(inputsOf(name));
    if (result?.passed) proof.push(result);
    else if (result !== undefined) lacks.unshift(`${name}: failed, or skipped a test`);
    else
      lacks.push(
        `${name}: ${known.has(name) ? 'ran only on another tree or with other seeds' : 'never ran'}`,
      );
  }
  if (lacks.length === 0) return proof;
  throw new Error(
    `${lacks.length} of ${suite.length} results are missing for this tree:${listed(lacks)}\n` +
      "'npm run release' runs only the missing tests, so you can stop and repeat it.",
  );
}
