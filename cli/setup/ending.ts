/** The end of `arctic setup`: makes the service, finds out whether it works, and says so last. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Finding } from '../../src/health/contract.ts';
import type { Peer } from '../answers.ts';
import type { Client } from '../client.ts';
import { examine } from '../commands/doctor.ts';
import { joinInstructions } from '../commands/invitations.ts';
import { patiently } from '../compose/patience.ts';
import type { Context } from '../context.ts';
import { toFailure } from '../failure.ts';
import { fold } from '../output.ts';
import { printable } from '../terminal.ts';
import { expiryDate, type Plan, type ServiceAnswer, type Work } from './answers.ts';
import { makeService, untilApplied } from './carry-out.ts';
import { prove } from './prove.ts';
import { causesIn, concerning, type Outcome, type Verdict } from './verdict.ts';
import type { World } from './world.ts';

/** A new service is bypassed for a moment, until its first carrier is up. */
const SECOND_LOOK_MS = 2_000;

async function diagnose(context: Context, subjects: readonly string[]): Promise<readonly Finding[]> {
  const look = async () => {
    context.terminal.status('checking the way to the other host ...');
    // Setup concerns this host, whatever --url names.
    const { findings } = await examine({ ...context, url: undefined }, { full: false, forwarded: false });
    context.terminal.status('');
    return concerning(findings, subjects);
  };
  const first = await look();
  return first.length === 0 ? first : sleep(SECOND_LOOK_MS).then(look);
}

/** Makes the service, if there is one, and gathers the facts of the verdict. */
export async function findOutcome(
  work: Work,
  client: Client,
  {
    peers,
    member,
    wanted,
  }: { peers: readonly Peer[]; member: string | undefined; wanted: ServiceAnswer | null },
): Promise<Outcome & { readonly serviceId?: string }> {
  const { context } = work;
  const host = { name: peers.find(({ is_local }) => is_local)?.name ?? '', peers: peers.length };
  if (wanted === null) {
    const joined = peers.filter(({ id }) => id === member).map(({ name }) => name);
    return { ...host, findings: joined.length === 0 ? [] : await diagnose(context, joined) };
  }
  const { id, name, on_failure } = await patiently(context.clock, () => makeService(work, client, wanted));
  const fault = await patiently(context.clock, () => untilApplied(work, client, id, wanted)).then(
    () => undefined,
    toFailure,
  );
  const findings = await diagnose(context, [name, wanted.targetName]);
  const tried =
    wanted.prove && fault === undefined ? await prove(work, { id, name }, wanted.prove) : undefined;
  const [cause] = causesIn(findings);
  const destination = wanted.destination.replaceAll(',', ', ');
  return {
    ...host,
    serviceId: id,
    service: {
      name,
      exit: wanted.targetName,
      destination,
      onFailure: on_failure === 'reject' ? on_failure : 'direct',
    },
    findings,
    proof: tried?.proved === false && cause ? { proved: false, text: cause.text } : tried,
    fault: fault?.message,
  };
}

export const paragraphs = ({ output }: Context, texts: readonly string[]): string =>
  texts.map((text) => `${fold(printable(text), output.width)}\n`).join('');

export function renderVerdict(context: Context, { works, headline, details }: Verdict): string {
  const { green, red } = context.output.style;
  return paragraphs(context, [headline, ...details]).replace(/^[^:]+:/, works ? green : red);
}

export function licenseNotice({ license }: Plan, { now }: World): readonly string[] {
  if (license?.kind !== 'issue') return [];
  return [
    `The license lasts until ${expiryDate(license, now)}. Only the root key can renew it; keep it secret, and a copy offline: ${join(license.directory, 'root.key')}`,
  ];
}

/** Only a person gets an invitation: the output of an unattended run often ends up in a build log. */
export async function nextHost(context: Context, client: Client, { asker }: World): Promise<string> {
  return asker === undefined
    ? paragraphs(context, ["Next: 'arctic peers invite' prints the command to run on another host."])
    : joinInstructions(await client.post('/v1/invitations', { body: {} }), context.output.width);
}
