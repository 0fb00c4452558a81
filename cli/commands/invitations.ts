import { MAX_USES } from '../../events/catalogue/invitation.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { MAX_DAYS } from '../../src/vocabulary/invitations.ts';
import { reachText } from '../../src/vocabulary/text/role-text.ts';
import { durationOf } from '../../src/vocabulary/time/moment.ts';
import type { Run } from '../command.ts';
import { usageFailure } from '../failure.ts';
import { show, showTime } from '../fields.ts';
import { fold, type Output } from '../output/output.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import { roleFields } from '../parse/role-flags.ts';
import { oldPeer } from './replace.ts';

/** A terminal would break a long line anywhere, so the command continues with backslashes. A pipe gets one line. */
function joinCommand(token: string, columns = Number.POSITIVE_INFINITY): string {
  const [command, at] = ['  arctic setup --join', token.indexOf('@') + 1];
  const whole = `${command} ${shellWord(token)}`;
  const forms = [whole, `${command} \\\n    ${shellWord(token)}`];
  // Indentation would split the word.
  const split = `${command} \\\n    ${token.slice(0, at)}\\\n${shellWord(token.slice(at))}`;
  return forms.find((form) => form.split('\n').every(({ length }) => length < columns)) ?? split;
}

export function joinInstructions(
  invitation: {
    readonly token: string;
    readonly expires_at: string;
    readonly reach?: readonly string[] | null;
    readonly site?: string | true;
    readonly standby_hub?: true;
  },
  { width, columns }: Pick<Output, 'width' | 'columns'>,
  replaces?: string,
): string {
  const { site, reach } = invitation;
  const gateway = invitation.standby_hub
    ? 'the gateway of the standby hub'
    : site === true
      ? 'the gateway of a new site'
      : site && `a gateway of site ${printable(site)}`;
  // A gateway needs no reach of its own, and its replacement gets the site only when it joins.
  const limit = reach && (replaces === undefined || reach.length > 0) ? ` that ${reachText(reach)}` : '';
  const role = reach
    ? ` The host will be ${gateway ?? `a limited member${limit}`}.`
    : ` The host will be ${gateway ? `${gateway}, and ` : ''}a full member, which may change everything.`;
  const place =
    replaces === undefined
      ? ''
      : ` It takes over the traffic and the settings of ${printable(replaces)}, and the old peer is removed.`;
  const text = `Run this command on the next host, as root. It works once, until ${showTime(invitation, 'expires_at')}.${role}${place}`;
  return `${fold(text, width)}\n\n${joinCommand(invitation.token, columns)}\n`;
}

function sharedInstructions(
  invitation: { readonly token: string; readonly expires_at: string },
  uses: number,
  { width, columns }: Pick<Output, 'width' | 'columns'>,
): string {
  const text =
    `It works for ${uses === 1 ? 'one host' : `${uses} hosts`}, until ${showTime(invitation, 'expires_at')}. ` +
    "Each host waits until you run 'arctic peers admit HOST --site SITE' on this member. " +
    'Put the token into /etc/arctic/join.token of an image with the package, or run this command on each host, as root:';
  return `${fold(text, width)}\n\n${joinCommand(invitation.token, columns)}\n`;
}

export const invite: Run = async (context, input) => {
  const expires = input.text('expires') ?? '24h';
  const ms = durationOf(expires);
  const uses = input.number('uses');
  const days = uses === undefined ? MAX_DAYS.single : MAX_DAYS.shared;
  if (ms === undefined || ms < 1_000 || ms > days * 86_400_000)
    throw usageFailure(`--expires must be a time from 1s to ${days}d, such as 15m or 2h, not '${expires}'.`);
  if (uses !== undefined && (uses < 1 || uses > MAX_USES))
    throw usageFailure(`--uses must be a number from 1 to ${MAX_USES}, not ${uses}.`);
  const client = await context.client();
  const given = input.text('replace');
  const old = given === undefined ? undefined : await oldPeer(client, given);
  const invitation = await client.post('/v1/invitations', {
    body: {
      ttl_seconds: Math.round(ms / 1_000),
      ...roleFields(input),
      site: input.text('site'),
      uses,
      ...(input.flag('standby-hub') && { standby_hub: true }),
      ...(old && { replaces: old.id }),
    },
  });
  await context.output.either(
    invitation,
    () =>
      `Invitation ${invitation.id} created.\n${uses ? sharedInstructions(invitation, uses, context.output) : joinInstructions(invitation, context.output, old?.name)}`,
  );
  if (old?.state === 'active')
    context.terminal.note(
      printable(
        `Note: ${old.name} still responds, but it will be removed from the cluster when the new host joins.`,
      ),
    );
  return EXIT.success;
};

export const list: Run = async (context) => {
  const client = await context.client();
  const invitations = await client.list('/v1/invitations', 'invitations');
  const names = new Map((await client.list('/v1/peers', 'peers')).map(({ id, name }) => [id, name]));
  await context.output.table(
    invitations,
    [
      { title: 'ID', value: ({ id }) => id },
      { title: 'STATE', value: ({ state }) => state },
      { title: 'ROLE', value: ({ role = 'full' }) => role },
      ...(invitations.some(({ replaces }) => replaces)
        ? [
            {
              title: 'REPLACES',
              value: (row: { readonly replaces?: string | null }) => names.get(row.replaces ?? '') ?? '-',
              shrinkTo: 8,
            },
          ]
        : []),
      { title: 'EXPIRES', value: (row) => showTime(row, 'expires_at'), shrinkTo: 17 },
      {
        title: 'USED BY',
        value: ({ used_by, uses, admitted }) =>
          uses ? `${admitted} of ${uses}` : (names.get(used_by ?? '') ?? '-'),
        shrinkTo: 7,
      },
      {
        title: 'AUTHOR',
        value: (row) => row.client_name ?? (row.client_id === null ? 'recovery' : show(row, 'client_id')),
        shrinkTo: 10,
      },
    ],
    'No invitations.',
  );
  return EXIT.success;
};

export const revoke: Run = async (context, input) => {
  // A token given by mistake must not end up in a URL.
  if (!/^inv_\w{26}$/.test(input.arg(0)))
    throw usageFailure("give the id of the invitation (inv_...), as 'arctic peers invitations' lists it.");
  const client = await context.client();
  const invitation = await client.delete(`/v1/invitations/${encodeURIComponent(input.arg(0))}`);
  await context.output.either(invitation, () => `Invitation ${invitation.id} revoked.\n`);
  return EXIT.success;
};

export const close: Run = async (context) => {
  const client = await context.client();
  await context.output.either(
    await client.put('/v1/cluster/admission', { body: { invitation_required: true } }),
    () =>
      "The cluster is closed. To admit a host, run 'arctic peers invite' or\n'arctic peers add HOST:PORT' on a member.\n",
  );
  return EXIT.success;
};
