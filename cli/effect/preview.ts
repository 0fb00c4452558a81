/** Asks the agent what a command would do to traffic, before the command is sent. */

import type { Networks } from '../../projections/effect/effect.ts';
import { dryRunPath, MAX_NETWORKS_LENGTH, networksText } from '../../src/vocabulary/dry-run.ts';
import type { DryRun } from '../answers.ts';
import type { CallOptions, Client } from '../client/client.ts';
import { Unreachable } from '../client/exchange.ts';
import type { Context } from '../context.ts';
import { Failure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';
import { type Entries, entriesOf } from './entries.ts';
import { effectText, exposureNote, exposureText, protectionNote } from './text.ts';

export interface Change extends Pick<CallOptions, 'query' | 'body' | 'headers'> {
  readonly method: 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  /** The command asks this in any case. */
  readonly question?: string;
}

/** A dry run before a real change must not hold it up. */
const AHEAD_MS = 10_000;

/** The networks of as many hosts as fit. */
export function parameterOf(networks: Networks): string | undefined {
  const hosts = [...networks];
  while (networksText(new Map(hosts)).length > MAX_NETWORKS_LENGTH) hosts.pop();
  return networksText(new Map(hosts)) || undefined;
}

const dryRun = (client: Client, entries: Entries, change: Change & Pick<CallOptions, 'timeoutMs'>) =>
  entries.withNetworks(async (networks) => {
    const query = { ...change.query, networks: parameterOf(networks) };
    const { body } = await client.call(change.method, dryRunPath(change.path), { ...change, query });
    return body as DryRun;
  });

/** A command on sites names no service, so it must say which ones it creates or deletes. */
function noteServices({ terminal }: Context, { path }: Change, { services }: DryRun): void {
  if (services === undefined || !path.startsWith('/v1/sites')) return;
  const notes = [
    ...services.created.map(
      (name) =>
        `Note: the routes that you added to an ending connection move to the new service ${name}. To remove them, run: arctic services delete ${shellWord(name)}`,
    ),
    ...services.deleted.map((name) => `Note: this deletes the service ${name}, which has no other route.`),
  ];
  for (const note of notes) terminal.note(printable(note));
}

async function show(context: Context, client: Client, change: Change): Promise<void> {
  const entries = entriesOf(client);
  const answer = await dryRun(client, entries, change);
  const effect = await entries.withUsage(answer.effect);
  const outcome = answer.count === 0 ? 'the command would change nothing' : 'nothing was changed';
  await context.output.either(
    { ...answer, effect },
    () => `${effectText(effect, context.output.style, context.clock.now())}\n\nDry run: ${outcome}.\n`,
  );
  noteServices(context, change, answer);
}

/**
 * With `--dry-run` it prints the effect and answers false. Otherwise a person is asked if traffic loses its encryption or its route, and a
 * script gets a note. A failed dry run stops no change, which reports its own refusal. @throws Failure when the answer is no
 */
export async function mayChange(
  context: Context,
  input: Input,
  client: Client,
  change: Change,
): Promise<boolean> {
  if (input.flag('dry-run')) return show(context, client, change).then(() => false);
  const { terminal, output, clock } = context;
  const asks = terminal.canAsk && !input.flag('yes');
  // Without a terminal this ends the command.
  if (!asks && change.question !== undefined) await context.confirm(change.question);
  const entries = entriesOf(client);
  const found = await dryRun(client, entries, { ...change, timeoutMs: AHEAD_MS }).catch((error: unknown) => {
    if (!(error instanceof Failure)) throw error;
    if (error.cause instanceof Unreachable && !error.cause.neverSent)
      terminal.note(`Note: the effect on traffic is unknown: ${error.cause.reason}.`);
  });
  const exposure = found ? exposureText(found.effect) : undefined;
  const block = found ? protectionNote(found.effect) : undefined;
  const isShown = exposure !== undefined || block !== undefined || (asks && change.question !== undefined);
  if (found && isShown) {
    const effect = await entries.withUsage(found.effect);
    const notes = [exposureNote(effect, clock.now()) ?? [], block ?? []].flat();
    terminal.note(asks ? effectText(effect, output.style, clock.now()) : notes.join('\n'));
  }
  if (found) noteServices(context, change, found);
  if (asks && isShown)
    await context.confirm([exposure ?? [], change.question ?? 'Make this change?'].flat().join(' '));
  return true;
}
