/** Whether the history in a sound export is the whole one: by the losses that it records, and by its witnesses. */

import { lossText } from '../../events/text/describe.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { utcText } from '../vocabulary/time/moment.ts';
import type { AuditFilter, HeaderLine, StatedLoss } from './format.ts';
import { boundMs } from './selection.ts';
import type { AuditReport } from './verify.ts';

/** An export asks its witnesses first, and waits 10 s for the slowest. Their signatures may be so much older than the file, ms. */
const MAX_SIGNATURE_AGE_MS = 30_000;

type Period = Pick<AuditFilter, 'since' | 'until'>;

/** Whether lost events may have belonged to a period. */
export function touches({ position, from, until }: StatedLoss, period: Period): boolean {
  const [first, last] = [boundMs(period.since), boundMs(period.until)];
  const isBefore = first === undefined ? position < Number(period.since) : Date.parse(until) < first;
  return !isBefore && !(from !== null && last !== undefined && Date.parse(from) > last);
}

/** A restore is an operator's act that the log records, and released verifiers pass its exports. Any other loss is a fault. */
export const lossFaults = (losses: readonly StatedLoss[], period: Period, host: string): readonly string[] =>
  losses
    .filter((loss) => !loss.restored && touches(loss, period))
    .map((loss) => `the history is not whole: ${host} ${lossText(loss)}`);

export interface WitnessDemand {
  readonly count: number;
  /** The keys that the auditor has got from the hosts themselves. The exporter could invent any other member. */
  readonly rootKeys: readonly string[];
  readonly period: Period;
  /** The moment up to which the history must be fixed; by default the end of the period. */
  readonly until: number | undefined;
}

export interface WitnessVerdict {
  readonly faults: readonly string[];
  /** So many witnesses fix the history up to this time; undefined if there are fewer. */
  readonly fixedUntil: number | undefined;
  /** The witnesses that count, the newest signature first. */
  readonly witnesses: readonly { readonly id: PeerId; readonly since: number; readonly fixedUntil: number }[];
  /** Witnesses whose key was not given, and given keys without a signature. */
  readonly untrusted: readonly PeerId[];
  readonly absent: readonly string[];
}

export function judgeWitnesses(
  { header, witnessed }: Pick<AuditReport, 'witnessed'> & { readonly header: HeaderLine },
  { count, rootKeys, period, until }: WitnessDemand,
  nameOf: (id: string) => string,
): WitnessVerdict {
  const { testimonies = [], hidden } = witnessed ?? {};
  const host = nameOf(header.exporter);
  const ownKey = header.keys[header.exporter] ?? '';
  const trusted = new Set(rootKeys.filter((key) => key !== ownKey));
  const faults: string[] = [];
  if (!rootKeys.includes(ownKey))
    faults.push(`the key of the exporter ${host} is no --root-key, so the file may be of another host`);
  if (witnessed === undefined)
    faults.push(
      "the file has no signatures of witnesses; write it with 'arctic audit export --with-witnesses'",
    );
  if (hidden !== undefined)
    faults.push(`local event ${hidden} of ${host} may belong to the period, but the file has only its hash`);

  // The exporter has signed each of these checkpoints, so they convict it whoever the witness is.
  const replaced = Math.max(0, ...testimonies.map((one) => one.replaced));
  const isReplaced = replaced > 0 && replaced >= (boundMs(period.since) ?? 0);
  if (isReplaced)
    faults.push(
      `${host} signed another history for a witness at ${utcText(replaced)}: events up to then were lost or rewritten. ` +
        'Only a later period can be proven, with --since',
    );

  // One key is one witness, under whichever ids it appears.
  const unused = new Set(trusted);
  const witnesses = testimonies
    .flatMap(({ witness, since, fixedUntil }) =>
      witness && fixedUntil !== undefined && unused.delete(witness.publicKey)
        ? [{ id: witness.id, since, fixedUntil }]
        : [],
    )
    .sort((a, b) => b.fixedUntil - a.fixedUntil);
  const fixedUntil = isReplaced ? undefined : witnesses[count - 1]?.fixedUntil;
  // An older signature would also fit a history that was cut off behind it.
  const end =
    until ??
    Math.min(
      boundMs(period.until) ?? Number.POSITIVE_INFINITY,
      Date.parse(header.exported_at) - MAX_SIGNATURE_AGE_MS,
    );
  if (witnessed !== undefined && witnesses.length < count)
    faults.push(
      `the file has the signatures of ${witnesses.length} of the given keys, and --witnesses asks for ${count}`,
    );
  else if (fixedUntil !== undefined && fixedUntil < end)
    faults.push(
      `the history is fixed only up to ${utcText(fixedUntil)}, not up to ${utcText(end)}, so later events may be missing. ` +
        'Export again while the witnesses are connected, or accept an earlier moment with --until',
    );
  const untrusted = testimonies.flatMap(({ witness }) =>
    witness && !trusted.has(witness.publicKey) ? witness.id : [],
  );
  return { faults, fixedUntil, witnesses, untrusted, absent: [...unused] };
}
