import { EXIT } from '../../src/vocabulary/errors.ts';
import { refusalTexts } from '../../src/vocabulary/text/access-text.ts';
import type { Run } from '../command.ts';
import { type LogEntry, readAccessLog } from '../members/access-usage.ts';
import type { Column } from '../output/output.ts';
import { ago } from '../parse/duration.ts';
import { readMoment } from '../parse/moment.ts';
import { ruleName } from '../parse/rule-name.ts';

export const logColumns = (now: number): readonly Column<LogEntry>[] => [
  { title: 'LAST', value: ({ last_at }) => ago(last_at, now) },
  { title: 'FROM', value: (entry) => refusalTexts(entry).from },
  { title: 'TO', value: (entry) => refusalTexts(entry).to },
  { title: 'TRAFFIC', value: (entry) => refusalTexts(entry).traffic },
  { title: 'COUNT', value: ({ connections }) => String(connections), align: 'right' },
  {
    title: 'RESULT',
    value: ({ log_only, is_allowed_now }) =>
      is_allowed_now ? 'allowed now' : log_only ? 'logged' : 'refused',
  },
  { title: 'RULE', value: (entry) => refusalTexts(entry).rule, shrinkTo: 12 },
];

export const log: Run = async (context, input) => {
  const [typed, since] = [input.text('rule'), input.text('since')];
  const rule = typed && ruleName(typed);
  const all = await readAccessLog(
    context,
    await context.client(),
    since === undefined ? '7d' : readMoment(context, since, 'since', 'first'),
  );
  const ofRule = all.filter(({ rule_id, rule_key }) => !rule || [String(rule_id), rule_key].includes(rule));
  const shown = ofRule.filter(({ is_allowed_now }) => input.flag('all') || !is_allowed_now);
  await context.output.table(shown, logColumns(context.clock.now()), 'No refused or logged connections.');
  if (shown.length < ofRule.length)
    context.terminal.note(
      `Note: the rules now allow the traffic of ${ofRule.length - shown.length} more. To see them, add --all.`,
    );
  return EXIT.success;
};
