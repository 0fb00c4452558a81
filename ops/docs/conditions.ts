/** The sections of conditions.md: each row of the table of conditions, with the findings of its examples. */

import { examplesOf } from '../../fixtures/conditions.ts';
import type { Condition } from '../../src/health/contract.ts';
import { evaluate } from '../../src/health/evaluate.ts';
import { CONDITIONS } from '../../src/health/table.ts';
import { leadText, type Step } from '../../src/vocabulary/remedy.ts';

/** Markdown would read these as emphasis or HTML. */
const plain = (text: string): string => text.replaceAll(/[*<]/g, '\\$&');

function stepItem(one: Step): string {
  const lead = leadText(one.right === 'full_member' ? { ...one, host: one.host ?? 'a full member' } : one);
  return `- ${plain(lead)}${one.command === null ? '' : ` \`${one.command}\``}`;
}

function section(condition: Condition): string {
  const { code, severity, summary } = condition;
  const findings = examplesOf(code).flatMap((facts) => evaluate(facts, [condition]).findings.slice(0, 1));
  const examples = findings.map(({ text, steps }) => `> ${plain(text)}\n\n${steps.map(stepItem).join('\n')}`);
  const severities = [...new Set([severity, ...findings.map((one) => one.severity)])].join(' or ');
  return [`### ${code}`, `Severity: ${severities}. ${plain(summary)}`, ...new Set(examples)].join('\n\n');
}

export const conditionSections = (): readonly string[] =>
  [...Map.groupBy(CONDITIONS, ({ area }) => area)].flatMap(([area, conditions]) => [
    `## Area: ${area}`,
    ...conditions.toSorted((a, b) => a.code.localeCompare(b.code, 'en')).map(section),
  ]);
