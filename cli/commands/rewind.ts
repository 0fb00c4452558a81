import { EXIT } from '../../events/errors.ts';
import { printable } from '../../events/text/describe.ts';
import type { Run } from '../command.ts';
import { askedHostText } from '../parse/named-host.ts';

export const rewind: Run = async (context, input) => {
  const client = await context.hostClient();
  const members = input.flag('members');
  const host = await askedHostText(client);
  await context.confirm(
    members
      ? `Keep the history of ${host}, and drop the other one on all members? Its changes are lost, also admissions, removals and revocations.`
      : `Drop the changes that ${host} has made since its history forked, and restart its agent? Open connections are reset.`,
  );
  const answer = await client.post('/v1/cluster/rewind', { body: { members } });
  const { from_seq, aside, dropped, unlisted } = answer;
  await context.output.either(answer, () =>
    from_seq === null
      ? 'This host knows no second history of its own. Nothing was changed.\n'
      : aside === null
        ? `This host accepts changes again. Members drop their events of it from number ${from_seq} on when they connect.\n`
        : [
            "Dropped these changes. Repeat the wanted ones once 'arctic status' no longer reports changes-refused:",
            ...dropped.map((sentence) => `  ${printable(sentence)}`),
            ...(unlisted ? [`  and ${unlisted} more`] : []),
            `The agent restarts and fetches the members' history. Its former log: arctic events list --db ${printable(aside)}/arctic.db`,
            '',
          ].join('\n'),
  );
  return EXIT.success;
};
