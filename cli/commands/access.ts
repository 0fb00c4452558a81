import type { AccessAction } from '../../src/vocabulary/access.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { choiceText } from '../../src/vocabulary/net/route-choice.ts';
import { endText, namedRuleText, refusalTexts } from '../../src/vocabulary/text/access-text.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import { accessRulesOf } from '../client/access-support.ts';
import { readReason } from '../client/reason.ts';
import type { Run } from '../command.ts';
import { mayChange } from '../effect/preview.ts';
import { type RuleWithUsage, readAccessLog, withUsage } from '../members/access-usage.ts';
import { uplinkNote } from '../members/uplink-note.ts';
import type { Column } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { ago } from '../parse/duration.ts';
import { ruleName } from '../parse/rule-name.ts';
import { overriddenNote, withinSiteNote } from '../text/access-changes.ts';

const MAX_SEEN = 30;

const columnsAt = (now: number, rules: readonly RuleWithUsage[]): readonly Column<RuleWithUsage>[] => [
  { title: 'ID', value: ({ id }) => String(id ?? '-') },
  {
    title: 'ACTION',
    value: ({ action, log_only }) => (log_only ? `${action} (log only)` : action),
    paint: (action, style) => (action === 'allow' ? style.green(action) : style.red(action)),
  },
  { title: 'FROM', value: ({ from_names }) => from_names.map(endText).join(','), shrinkTo: 18 },
  { title: 'TO', value: ({ to_names }) => to_names.map(endText).join(','), shrinkTo: 18 },
  { title: 'TRAFFIC', value: (rule) => choiceText(rule) || 'all', shrinkTo: 12 },
  { title: 'COUNT', value: ({ connections }) => String(connections), align: 'right' },
  { title: 'LAST USED', value: ({ last_used_at: at }) => (at ? ago(at, now) : 'never'), dispensable: 1 },
  ...(rules.some(({ expires_at }) => expires_at)
    ? [
        {
          title: 'EXPIRES',
          value: ({ expires_at }: RuleWithUsage) => (expires_at ? utcText(expires_at) : '-'),
        },
      ]
    : []),
  { title: 'REASON', value: ({ reason }) => reason ?? '-', shrinkTo: 10 },
];

export const list: Run = async (context) => {
  const client = await context.client();
  const rules = await withUsage(context, client, await accessRulesOf(client));
  await context.output.table(
    rules,
    columnsAt(context.clock.now(), rules),
    'No access rules. All traffic that has a route may pass.',
  );
  return EXIT.success;
};

const adding =
  (action: AccessAction): Run =>
  async (context, input) => {
    const [expires, replaces] = [input.text('expires'), input.text('replaces')];
    const body = {
      action,
      from: input.list('from'),
      to: input.list('to'),
      protocol: input.text('protocol'),
      ports: input.list('ports')?.join(),
      log_only: (action !== 'allow' && input.flag('log-only')) || undefined,
      expires,
      replaces: replaces && ruleName(replaces),
      reason: readReason(input, context.env),
    };
    const client = await context.client();
    const rules = await accessRulesOf(client);
    const change = { method: 'POST', path: '/v1/access-rules', body } as const;
    if (!(await mayChange(context, input, client, change))) return EXIT.success;
    const { sites = [] } = (await client.get('/v1/sites').catch(() => undefined)) ?? {};
    const rule = await client.post(change.path, change);
    await context.output.either(
      rule,
      () => `Access rule ${rule.id} added: ${printable(namedRuleText(rule))}\n`,
    );
    if (action === 'allow' && rules.every((one) => one.action === 'allow'))
      context.terminal.note(
        "Note: an allow rule blocks nothing. To block the other traffic, run 'arctic access deny'.",
      );
    const notes = [
      replaces && `Access rule ${replaces} deleted.`,
      rule.overridden_by && overriddenNote(rule.overridden_by),
      withinSiteNote(rule, sites),
      await uplinkNote(client, rule, sites),
      rule.log_only &&
        `Note: the rule refuses nothing. Read 'arctic access log', and then run 'arctic access enforce ${rule.id}'.`,
    ];
    for (const note of notes) if (note) context.terminal.note(printable(note));
    return EXIT.success;
  };

export const allow = adding('allow');
export const deny = adding('deny');
export const block = adding('block');

export const enforce: Run = async (context, input) => {
  const name = ruleName(input.arg(0));
  const client = await context.client();
  const change = { method: 'POST', path: `/v1/access-rules/${name}/enforce` } as const;
  if (await mayChange(context, input, client, change)) {
    const rule = await client.post(change.path);
    await context.output.either(
      rule,
      () => `Access rule ${rule.id} replaces rule ${name}: ${printable(namedRuleText(rule))}\n`,
    );
    return EXIT.success;
  }
  const seen = (await readAccessLog(context, client)).filter(
    ({ rule_id, rule_key, is_allowed_now }) => [String(rule_id), rule_key].includes(name) && !is_allowed_now,
  );
  const lines = seen.slice(0, MAX_SEEN).map((entry) => {
    const { from, to, traffic } = refusalTexts(entry);
    return `  ${from} -> ${to}, ${traffic}: count ${entry.connections}, last ${ago(entry.last_at, context.clock.now())}`;
  });
  const more =
    seen.length > MAX_SEEN
      ? [`  ... and ${seen.length - MAX_SEEN} more; see: arctic access log --rule ${name}`]
      : [];
  const head =
    seen.length === 0
      ? 'The rule would refuse none of the traffic in the access log.'
      : 'The rule would refuse this traffic of the access log:';
  for (const line of [head, ...lines, ...more]) context.terminal.note(printable(line));
  return EXIT.success;
};

export const remove: Run = async (context, input) => {
  const name = ruleName(input.arg(0));
  const client = await context.client();
  const rule = (await accessRulesOf(client)).find(({ id, key }) => [String(id), key].includes(name));
  const change = { method: 'DELETE', path: `/v1/access-rules/${name}` } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  await client.delete(change.path);
  await context.output.either(
    { deleted: rule?.key ?? name },
    () => `Access rule ${rule?.id ?? name} deleted${rule ? `: ${printable(namedRuleText(rule))}` : '.'}\n`,
  );
  return EXIT.success;
};
