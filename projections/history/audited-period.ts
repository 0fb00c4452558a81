/** A period, with the facts that only an audit report needs. */
import type { Period } from '../../src/vocabulary/time/period.ts';

export interface AuditedPeriod extends Period {
  /** The networks that have lost their route. */
  readonly destinations?: readonly string[];
  /** The traffic is unknown, as in a gap of the log, and the other events show it as bypassed. */
  readonly hidesBypass?: true;
}
