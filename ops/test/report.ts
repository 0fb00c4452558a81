/** Prints the outcome of each test as it ends, and the totals of a run. */
import { writeFileSync } from 'node:fs';
import { withSourcePositions } from './compile.ts';
import type { FileReport } from './tap-report.ts';

const SHOWN_FAILURES = 10;
const RECAP_WIDTH = 240;

export function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

export const seconds = (milliseconds: number): string => `${(milliseconds / 1000).toFixed(1)} s`;

const indent = (text: string): string => text.replaceAll(/^(?=.)/gm, '      ');

export type Report = ReturnType<typeof createReport>;

export function createReport(root: string) {
  const total = { passed: 0, failed: 0, skipped: 0, assertions: 0, files: 0, earlier: 0 };
  /** One line for each failed test. They are repeated at the end, because CI cuts the middle of a long output. */
  const recap: string[] = [];
  const begun = Date.now();

  /** Counts a check or another step of the run as one test. */
  function step(passed: boolean, text: string, details = ''): void {
    total[passed ? 'passed' : 'failed'] += 1;
    if (!passed) recap.push(text);
    say(`${passed ? 'ok  ' : 'FAIL'}  ${text}${details && `\n${indent(details)}`}`);
  }

  function skip(count: number, text: string): void {
    total.skipped += count;
    say(`skip  ${text}`);
  }

  function passedEarlier(count: number): void {
    total.earlier += count;
    if (count > 0) say(`ok    ${count} passed earlier with the same inputs`);
  }

  function file(report: FileReport, cpuMs?: number): void {
    const { passed, failed, skipped, assertions, milliseconds, failures } = report;
    total.passed += passed;
    total.failed += failed;
    total.skipped += skipped;
    total.assertions += assertions;
    total.files += 1;
    const counts = [`${passed} passed`, ...(failed > 0 ? [`${failed} failed`] : [])];
    if (skipped > 0) counts.push(`${skipped} skipped`);
    const cost = `${seconds(milliseconds)}${cpuMs ? `, ${seconds(cpuMs)} of CPU` : ''}`;
    say(
      `${failed > 0 ? 'FAIL ' : 'ok   '} ${report.file}: ${counts.join(', ')} (${assertions} assertions, ${cost})`,
    );
    const firstOfTest = new Map<string, string>();
    for (const { path } of failures.toReversed()) firstOfTest.set(path.slice(0, -1).join(), path.join(' > '));
    recap.push(...[...firstOfTest.values()].reverse());
    // A property that fails says so for every case it tried.
    for (const { path, diagnostic } of failures.slice(0, SHOWN_FAILURES)) {
      say(`   -> ${path.join(' > ')}`);
      if (diagnostic.length > 0) say(indent(withSourcePositions(root, diagnostic.join('\n'))));
    }
    if (failures.length > SHOWN_FAILURES)
      say(`   -> and ${failures.length - SHOWN_FAILURES} more in this file`);
  }

  /** True if nothing failed. `summary`: a file for the counts, if the caller adds them to its own and prints the closing lines. */
  function close(cpuMs: number, summary?: string): boolean {
    if (total.assertions === 0 && total.earlier === 0) step(false, 'no test was executed');
    const { passed, failed, skipped, assertions, files } = total;
    say(
      `\n${assertions} assertions in ${files} files, ${seconds(Date.now() - begun)}, ${seconds(cpuMs)} of CPU`,
    );
    const failures = recap.map((what) => `failed: ${what.slice(0, RECAP_WIDTH)}\n`).join('');
    if (summary !== undefined) writeFileSync(summary, `${passed} ${failed} ${skipped}\n${failures}`);
    else say(`${failures}${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
    return failed === 0;
  }

  return { step, skip, passedEarlier, file, close };
}
