import type { AccessAction } from '../../src/vocabulary/access.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { choiceText } from '../../src/vocabulary/net/route-choice.ts';
import { endText, namedRuleText } from '../../src/vocabulary/text/access-text.ts';
import { accessRulesOf } from '../client/access-support.ts';
import { readReason } from '../client/reason.ts';
import type { Run } from '../command.ts';
import { mayChange } from '../effect/preview.ts';
import { usageFailure } from '../failure.ts';
import { type RuleWithUsage, withUsage } from '../members/access-usage.ts';
import type { Column } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { ago } from '../parse/duration.ts';
import { withinSiteNote } from '../text/access-changes.ts';

const columnsAt = (now: number): readonly Column<RuleWithUsage>[] => [
  { title: 'ID', value: ({ id }) => String(id ?? '-') },
  {
    title: 'ACTION',
    value: ({ action }) => action,
    paint: (action, style) => (action === 'allow' ? style.green(action) : style.red(action)),
  },
  { title: 'FROM', value: ({ from_names }) => from_names.map(endText).join(','), shrinkTo: 18 },
  { title: 'TO', value: ({ to_names }) => to_names.map(endText).join(','), shrinkTo: 18 },
  { title: 'TRAFFIC', value: (rule) => choiceText(rule) || 'all', shrinkTo: 12 },
  { title: 'COUNT', value: ({ connections }) => String(connections), align: 'right' },
  { title: 'LAST USED', value: ({ last_used_at: at }) => (at ? ago(at, now) : 'never'), dispensable: 1 },
  { title: 'REASON', value: ({ reason }) => reason ?? '-', shrinkTo: 10 },
];

export const list: Run = async (context) => {
  const client = await context.client();
  const rules = await withUsage(context, client, await accessRulesOf(client));
  await context.output.table(
    rules,
    columnsAt(context.clock.now()),
    'No access rules. All traffic that has a route may pass.',
  );
  return EXIT.success;
};

const adding =
  (action: AccessAction): Run =>
  async (context, input) => {
    const body = {
      action,
      from: input.list('from'),
      to: input.list('to'),
      protocol: input.text('protocol'),
      ports: input.list('ports')?.join(),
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
    const note = withinSiteNote(rule, sites);
    if (note !== undefined) context.terminal.note(printable(note));
    return EXIT.success;
  };

export const allow = adding('allow');
export const deny = adding('deny');

export const remove: Run = async (context, input) => {
  const name = input.arg(0);
  if (!/^([1-9]\d{0,14}|rule_\w{26})$/.test(name))
    throw usageFailure(`'${name}' is not the number of an access rule; see: arctic access list`);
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
