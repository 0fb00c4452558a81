import type { LogReader } from '../../events/log/contract.ts';
import type { Signer } from '../../events/proof/ed25519.ts';
import type { NameOf } from '../../events/text/describe.ts';
import type { Work } from '../scheduling/slices.ts';
import type { Position } from '../vocabulary/brand.ts';
import type { Period } from '../vocabulary/time/period.ts';
import type { ExtentLog, ExtentOptions } from './extent.ts';
import type { AuditFilter, EventBody } from './format.ts';

export type AuditSource = ExtentLog & Pick<LogReader, 'rows' | 'stored' | 'forks' | 'meta'>;

/** The knowledge of the projections that a report adds to its events. */
export interface Annotator {
  /** One remark for each conflict that a write lost. Called right after the `ChangeReader` has taken the event. */
  conflictsOf(event: EventBody, position: Position, nameOf: NameOf): readonly string[];
  periodsIn(range: Pick<AuditFilter, 'since' | 'until'>): Work<readonly Period[]>;
  /** The ids of the other hosts that have been an entry or an exit. Their periods are in their own logs. */
  otherEnds(): Work<readonly string[]>;
}

export interface AuditOptions extends ExtentOptions {
  readonly format: 'jsonl' | 'csv' | 'report';
  /** Signs as the exporter; without it the export is not sealed. */
  readonly seal?: Pick<Signer, 'sign'> | undefined;
  /** Adds the signatures of the witnesses, with all that is needed to check them. Not for a report. */
  readonly witnesses?: boolean | undefined;
}
