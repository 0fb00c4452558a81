/** Makes the service, and finds out whether it works. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Finding } from '../../src/health/contract.ts';
import type { Peer } from '../answers.ts';
import type { Client } from '../client.ts';
import { examine } from '../commands/doctor.ts';
import { patiently } from '../compose/patience.ts';
import type { Context } from '../context.ts';
import { toFailure } from '../failure.ts';
import type { ServiceAnswer, Work } from './answers.ts';
import { makeService, untilApplied } from './carry-out.ts';
import { prove } from './prove.ts';
import { causesIn, concerning, type Outcome } from './verdict.ts';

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
): Promise<Outcome> {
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
  return {
    ...host,
    service: {
      id,
      exitId: wanted.target,
      name,
      exit: wanted.targetName,
      destinations: wanted.destination.split(','),
      onFailure: on_failure === 'reject' ? on_failure : 'direct',
    },
    findings,
    proof: tried?.proved === false && cause ? { proved: false, text: cause.text } : tried,
    fault: fault?.message,
  };
}
