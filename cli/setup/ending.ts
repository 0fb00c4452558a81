/** The last questions of `arctic setup`, and its last screen: the next step and the verdict. */

import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Client } from '../client/client.ts';
import { joinInstructions } from '../commands/invitations.ts';
import type { Context } from '../context.ts';
import { toFailure } from '../failure.ts';
import { fold } from '../output/output.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import { lineTestSummary, runLineTest } from '../text/line-test.ts';
import { stepLines } from '../text/steps.ts';
import { expiryDate, type Issued, type Plan, type Work } from './answers.ts';
import { interruptibly, withWayBack } from './ask.ts';
import { awaitFirstClient } from './first-client.ts';
import {
  clientStep,
  dialedAddresses,
  guessPlacement,
  PLACEMENTS,
  type Placement,
  readSite,
} from './placement.ts';
import { fix, type Made, type Outcome, type OwnSite, type Paragraph, verdictOf } from './verdict.ts';
import type { World } from './world.ts';

const paragraphs = ({ output: { width } }: Context, all: readonly Paragraph[]): string =>
  all
    .map(
      (one) =>
        `${typeof one === 'string' ? fold(printable(one), width) : stepLines(one.steps, width, '', one.label)}\n`,
    )
    .join('');

/** With --json, stdout has the result alone. */
export function say({ output, terminal }: Context, text: string): void {
  if (output.format === 'table') terminal.data(text);
  else if (text !== '') terminal.note(text.trimEnd());
}

async function askPlacement({ input, asker }: World, guess: Placement): Promise<Placement> {
  const chosen =
    input.text('placement') ??
    (await asker?.choose({
      flag: 'placement',
      message: 'Where is this host in the network?',
      help: "Arctic carries a client's traffic only if its packets reach this host.",
      choices: Object.entries(PLACEMENTS).map(([value, name]) => ({ name, value })),
      fallback: guess,
    }));
  return (chosen ?? guess) as Placement;
}

async function askLineTest({ input, asker }: World, { exit }: Made): Promise<boolean> {
  const given = input.toggle('line-test');
  if (given !== undefined || asker === undefined) return given === true;
  return asker.confirm({
    flag: 'line-test',
    message: printable(`Run a path test to ${exit} now?`),
    help: 'The test compares ordinary TCP with Arctic. It saturates the path for 40 s.',
    fallback: true,
  });
}

async function measure(context: Context, client: Client, { id }: Made): Promise<Outcome['line']> {
  try {
    const result = await interruptibly(context, () => runLineTest(context, client, id));
    const carried = !('error' in result.download.arctic && 'error' in result.upload.arctic);
    return { carried, text: lineTestSummary(result) };
  } catch (error) {
    return { text: `The path test failed: ${toFailure(error).message}` };
  }
}

/** `reject` means that nothing may be readable on the line, and servers that see a client may call it. A host that serves only itself has no clients to lead back to, and a replacement keeps the services of the old host. */
async function askReverse(
  { input, asker }: World,
  service: Made,
  placement: Placement,
  isReplacement: boolean,
): Promise<boolean> {
  const given = input.toggle('reverse');
  if (given !== undefined || asker === undefined) return given === true;
  if (
    (service.onFailure !== 'reject' && !service.keepsSource) ||
    service.hasReverse ||
    service.isLimited ||
    service.isOneWay ||
    isReplacement ||
    placement === 'self'
  )
    return false;
  return asker.confirm({
    flag: 'reverse',
    message: printable(`Also carry connections that start at ${service.exit}'s site?`),
    help:
      'The service that you created carries only connections that start at this site. Without a second ' +
      'service, connections from the other site (such as incoming VoIP) are not encrypted.',
    fallback: true,
  });
}

/** Gives its name. A refusal fails only the reverse, so it is a note. */
async function makeReverse(
  { context, did }: Work,
  client: Client,
  { id }: Made,
): Promise<string | undefined> {
  try {
    const { service, routes_added } = await client.post(`/v1/services/${id}/reverse`, { body: {} });
    const clients = [...new Set(service.routes.map(({ dest_cidr }) => dest_cidr))].join(', ');
    if (routes_added > 0) did(`routed the other direction, to ${clients}, into service ${service.name}`);
    return service.name;
  } catch (error) {
    context.terminal.note(paragraphs(context, [`Note: ${toFailure(error).message}`]).trimEnd());
    return undefined;
  }
}

/** For a service that works: where its clients are, the way back, and what it gains. */
async function tryOut(work: Work, world: World, client: Client, service: Made, { joining }: Plan) {
  const site = await readSite(service.destinations);
  const { placement, reverse, test } = await withWayBack(world.chooser, async (asker) => {
    const asking = { ...world, asker };
    const placement = await askPlacement(asking, guessPlacement(site));
    const reverse = await askReverse(asking, service, placement, Boolean(joining?.welcome?.replaces));
    // The test fills the exit's line, so a script must ask for it.
    return { placement, reverse, test: await askLineTest(world.asker ? asking : world, service) };
  });
  const reversed = reverse ? await makeReverse(work, client, service) : undefined;
  const line = test ? await measure(work.context, client, service) : undefined;
  const dialed = dialedAddresses(await client.list('/v1/peers', 'peers'));
  return { placement, reversed, line, step: clientStep(site, placement, { ...service, dialed }) };
}

/** A site needs no further answer, so the path test runs only by its flag. */
async function tryOutSite(
  { context }: Work,
  { input }: World,
  client: Client,
  site: OwnSite,
  service: Made | undefined,
) {
  const line = service && input.flag('line-test') ? await measure(context, client, service) : undefined;
  return { placement: undefined, reversed: undefined, line, step: site.step };
}

export const keepSafeNotice = (license: Issued, issuedAt: number): string =>
  `Keep ${license.directory} secret, and store a copy offline. It restores this host, and renews the license, which is valid until ${expiryDate(license, issuedAt)}.`;

/** A script gets an invitation only if it asks for one: its output often ends up in a build log. */
async function nextHost(
  context: Context,
  client: Client,
  { asker, input }: World,
  { reach, nextClients }: Plan,
): Promise<string> {
  const body = {
    ...(reach && { role: 'limited', reach }),
    ...(nextClients?.length && { client_networks: nextClients }),
  };
  return (asker ?? input.text('next-role') ?? input.list('next-reach') ?? nextClients) === undefined
    ? paragraphs(context, ["Next: 'arctic peers invite' prints the command to run on another host."])
    : joinInstructions(await client.post('/v1/invitations', { body }), context.output);
}

/** An invitation works once, so the last lines say how to get the next one. */
async function nextBranch(
  context: Context,
  client: Client,
  { asker, input }: World,
  { nextClients, nextHost }: Plan,
  hub: string,
  isAlone: boolean,
): Promise<string> {
  const role = input.text('next-role');
  const invite = (which: string) =>
    `For each ${which}, get a new command on this host: arctic peers invite\n`;
  if (!isAlone || (asker ?? role ?? nextClients ?? nextHost) === undefined)
    return invite(isAlone ? 'branch' : 'further branch');
  const terms = {
    branch: { role, client_networks: nextClients },
    'standby-hub': { standby_hub: true },
    'second-gateway': { site: hub },
  };
  const invitation = await client.post('/v1/invitations', { body: terms[nextHost ?? 'branch'] });
  return `${joinInstructions(invitation, context.output)}\n${invite('further branch')}`;
}

async function reportFirstClient(context: Context, client: Client, { id, name }: Made): Promise<boolean> {
  const address = await awaitFirstClient(context, client, id);
  const text = address
    ? `Service ${name} has carried its first client, ${address}.`
    : "No client has used the service yet. 'arctic doctor' can help find the cause.";
  say(context, paragraphs(context, [text]));
  return address !== undefined;
}

/** Gives the exit code. The last answers add to `commands`. */
export async function finish(
  work: Work,
  world: World,
  plan: Plan,
  client: Client,
  outcome: Outcome,
  commands: string[],
): Promise<number> {
  const { context } = work;
  const { asker, input } = world;
  const { site, service, findings } = outcome;
  const { green, red } = context.output.style;
  const tried = verdictOf(outcome).works
    ? await (site
        ? tryOutSite(work, world, client, site, service)
        : service && tryOut(work, world, client, service, plan))
    : undefined;
  const placement = input.text('placement') ?? tried?.placement;
  const { works, headline, details } = verdictOf({
    ...outcome,
    // A host with one interface may serve only itself, so a guess of 'beside' fails no script.
    hasClients: site
      ? placement !== 'self'
      : service !== undefined &&
        (placement === 'gateway' || (placement === 'beside' && Boolean(asker ?? input.text('placement')))),
    line: tried?.line,
    reverse: tried?.reversed,
    ...(service && tried?.reversed && { service: { ...service, hasReverse: true } }),
  });

  if (service && tried?.reversed) commands.push(`arctic services reverse ${shellWord(service.name)}`);
  const sections = [
    works
      ? paragraphs(
          context,
          findings.flatMap(({ text, steps }) => [`Warning: ${text}`, fix(steps)]),
        )
      : '',
    paragraphs(
      context,
      [outcome.keepSafe, outcome.backup].flatMap((one) => one ?? []),
    ),
    works && site && site.name === site.hub
      ? await nextBranch(context, client, world, plan, site.name, outcome.peers === 1)
      : '',
    outcome.peers === 1 && !site && !outcome.obstacle ? await nextHost(context, client, world, plan) : '',
    works && tried ? tried.step.map((line) => `${line}\n`).join('') : '',
    // The result comes last, so that no other text pushes it off the screen.
    paragraphs(context, [headline, ...details]).replace(/^[^:]+:/, works ? green : red),
  ];
  say(context, sections.map((one) => one && `\n${one}`).join(''));

  const mustWait = input.flag('wait-for-client');
  const waits =
    input.toggle('wait-for-client') ?? (asker !== undefined && !site && tried?.placement !== 'self');
  const hasClient =
    works && service !== undefined && waits && (await reportFirstClient(context, client, service));

  if (outcome.fault !== undefined) return EXIT.general;
  const mustMeasure = input.flag('line-test');
  const failedTest =
    outcome.proof?.proved === false ||
    (mustWait && !hasClient) ||
    (mustMeasure && !tried?.line?.carried) ||
    (input.flag('reverse') && !site && !tried?.reversed);
  return failedTest || !works ? EXIT.partial : EXIT.success;
}
