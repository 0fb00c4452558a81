import { droppedText, printable } from '../../events/text/describe.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { AnswerTo } from '../answers.ts';
import type { Run } from '../command.ts';
import { askedHostText } from '../parse/named-host.ts';

type Plan = AnswerTo<'GET /v1/cluster/rewind'>;

const NO_FORK = "This host's history has not forked. Nothing was changed.\n";

function changesText({ changes, incomplete }: Plan): readonly string[] {
  const lines = changes.map((change) => `  ${change.repeated ? '!' : '-'} ${droppedText(change)}`);
  if (changes.some(({ repeated }) => repeated))
    lines.push(
      "The changes marked with '!' revoked or restricted access. They are applied again after the rewind, so that nobody regains that access.",
    );
  if (incomplete.length > 0)
    lines.push(
      `The list is incomplete: ${incomplete.join(', ')} has more changes and has not sent them yet.`,
    );
  return lines.map(printable);
}

const planText = (plan: Plan, members: boolean): string =>
  [
    printable(
      members
        ? `Rewinding the members drops these changes, which are stored on ${plan.holders.join(', ')}:`
        : `A rewind adopts the history held by ${plan.holders.join(', ') || 'a member'}, and drops these changes:`,
    ),
    ...changesText(plan),
  ].join('\n');

function outcomeText(answer: AnswerTo<'POST /v1/cluster/rewind'>, isShown: boolean): string {
  const { from_seq, aside } = answer;
  if (from_seq === null) return NO_FORK;
  const list = changesText(answer);
  return [
    ...(isShown || list.length === 0 ? [] : ['Dropped these changes:', ...list]),
    aside === null
      ? `This host keeps its history. When the other members reconnect, they discard their conflicting version, starting with event number ${from_seq}.`
      : `The agent restarts and fetches the members' history. To read its former log, run: arctic events list --db ${printable(aside)}/arctic.db`,
    "Wait until 'arctic status' no longer reports 'changes-refused'. Then redo any discarded changes that you still want.",
    '',
  ].join('\n');
}

export const rewind: Run = async (context, input) => {
  const client = await context.pinnedClient();
  const members = input.flag('members');
  const choice = { members, ...(input.toggle('repeat') === false && { repeat: false }) };
  const isDryRun = input.flag('dry-run');
  const asks = context.terminal.canAsk && !input.flag('yes');
  const plan = await client.get('/v1/cluster/rewind', { query: choice });
  if (isDryRun) {
    await context.output.either(plan, () =>
      plan.from_seq === null ? NO_FORK : `${planText(plan, members)}\n\nDry run: nothing was changed.\n`,
    );
    return EXIT.success;
  }
  const isShown = asks && plan.from_seq !== null;
  if (isShown) context.terminal.note(planText(plan, members));
  const host = await askedHostText(client);
  if (!asks || plan.from_seq !== null)
    await context.confirm(
      members
        ? `Keep the history of ${host}, and drop the conflicting history on all members?`
        : `Drop the changes that ${host} has made since its history forked, and restart its agent? Open connections are reset.`,
    );
  const body = { ...choice, ...(asks && { approved: plan.digest }) };
  const answer = await client.post('/v1/cluster/rewind', { body });
  await context.output.either(answer, () => outcomeText(answer, isShown));
  return EXIT.success;
};
