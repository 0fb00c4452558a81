/** A host that was set up anew takes the place of the peer that it was before. */

import { freeName } from '../../src/vocabulary/text/free-name.ts';
import { roleText } from '../../src/vocabulary/text/role-text.ts';
import type { Peer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { oldPeer, requestReplace, warnOfKept } from '../commands/replace.ts';
import { patiently } from '../compose/patience.ts';
import {
  findSuccessions,
  replaceCommand,
  type Succession,
  serviceNames,
  successionText,
} from '../members/predecessors.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import type { Plan, Work } from './answers.ts';
import { withWayBack } from './ask.ts';
import { peersOf } from './carry-out.ts';
import type { World } from './world.ts';

/** Gives the commands that it has run, and the old peers that stay. `member`: the one that this host has just joined through. */
export async function replacePredecessors(
  { context, did }: Work,
  { asker, input, hostName }: World,
  plan: Plan,
  client: Client,
  member: string | undefined,
): Promise<{ readonly commands: readonly string[]; readonly kept: readonly Succession[] }> {
  const commands: string[] = [];
  const replaced = member && plan.joining?.welcome?.replaces;
  if (replaced) did(`took the place of the old peer ${replaced}`);
  async function replace(old: Peer, successor: Peer): Promise<void> {
    const taken = (await peersOf(client)).filter(({ id }) => id !== old.id && id !== successor.id);
    const isChosen = successor.is_local && plan.name !== hostName;
    const name = isChosen
      ? freeName(
          plan.name,
          taken.map((peer) => peer.name),
        )
      : undefined;
    const answer = await patiently(context.clock, () => requestReplace(client, old, successor, name));
    const { services, revoked_credentials: revoked } = answer;
    const moved =
      services.length === 0 ? '' : `, and moved ${serviceNames(services)} to ${answer.successor.name}`;
    did(`removed the old peer ${old.name}${moved}`);
    if (successor.role !== answer.successor.role)
      did(`made ${answer.successor.name} ${roleText(answer.successor)}, like the old peer`);
    if (revoked.length > 0) did(`revoked the credentials created on the old peer: ${revoked.join(', ')}`);
    warnOfKept(context, answer);
    commands.push(`arctic peers replace ${old.id} ${successor.id}`);
  }

  const given = input.text('replace');
  const self = (await peersOf(client)).find(({ is_local }) => is_local);
  const named =
    given === undefined || given === replaced ? undefined : await oldPeer(client, given, self?.id);
  // In a repeated command the name means this host.
  if (named !== undefined && self !== undefined && !named.is_local) await replace(named, self);

  const isLimited = self?.role === 'limited';
  const asking = isLimited ? undefined : asker;
  const kept: Succession[] = [];
  for (const one of await findSuccessions(context, client, member)) {
    const question = {
      flag: 'replace' as const,
      message: printable(`Replace the old ${one.old.name}?`),
      help: printable(
        `${successionText(one)} If this host replaces the old peer, it takes over the old peer's services, and the old peer is removed.`,
      ),
      fallback: one.isLikely,
    };
    if (asking && (await withWayBack(asking, async (asker) => asker?.confirm(question)))) {
      await replace(one.old, one.successor);
      continue;
    }
    kept.push(one);
    if (asking === undefined)
      context.terminal.note(
        `${fold(printable(`Note: ${successionText(one)} If both are the same host, run${isLimited ? ' on a full member' : ''}:`), context.output.width)}\n  ${replaceCommand(one)}`,
      );
  }
  return { commands, kept };
}
