/** The status word, the console's state and the sentence of a verdict. */
import { isPartial, lapseText } from '../../src/vocabulary/time/period.ts';
import type { Fault, Verdict } from '../../src/vocabulary/verdict.ts';

/** The faults are sorted, the gravest first. */
type Basis = Pick<Verdict, 'faults' | 'exits' | 'waits_for'>;

/** No new connection is carried as intended. */
const isTotal = (fault: Fault): boolean => fault.protocols === 'all' && !isPartial(fault);

function wordOf({ traffic, protocols, cause, counted }: Fault): string {
  if (cause === 'pass_failed') return 'failed';
  if (cause === 'agent_starting') return 'pending';
  if (cause === 'local_network') return 'overlap';
  if (counted) return counted.outcome === 'failed' ? 'failing' : counted.outcome;
  return protocols === 'non_tcp' ? 'tcp-only' : traffic;
}

export function statusOf({ faults, exits, waits_for }: Basis): string {
  const isNote = ({ hub: _, ...own }: Fault): boolean => own.counted !== undefined && isPartial(own);
  const fault =
    faults.find(({ cause, hub }) => cause === 'pass_failed' && !hub) ?? faults.find((one) => !isNote(one));
  if (fault) return `${fault.hub ? 'hub-' : ''}${wordOf(fault)}`;
  if (exits?.fallback) return 'fallback';
  if (waits_for !== null) return 'pending';
  return exits === null ? 'unknown' : 'applied';
}

/** A status as people read it, in the glossary's words. JSON keeps the released values `direct` and `refused`. */
export const statusText = (status: string): string =>
  status.replace(/direct$/, 'bypassed').replace(/refused$/, 'rejected');

export function stateOf({ faults: [gravest], exits }: Basis): Verdict['state'] {
  if (gravest === undefined) return exits === null ? 'unknown' : exits.fallback ? 'degraded' : 'up';
  if (!isTotal(gravest)) return 'degraded';
  return gravest.traffic === 'unknown' ? 'unknown' : 'down';
}

/**
 * @param present the words for the carried traffic of a running service. The sentence then also has the time of each fault, and a
 * pending reconciler. Without it, the sentence about a moment is the same whenever it is asked for.
 */
export function verdictText({ faults, exits, waits_for }: Basis, present?: string): string {
  const textOf = (fault: Fault): string => lapseText(fault, present === undefined ? null : fault.since);
  const [gravest] = faults;
  // A count concerns only some connections, so it hides no other fault.
  if (gravest && isTotal(gravest))
    return faults
      .filter((one) => one === gravest || gravest.counted)
      .map(textOf)
      .join('; ');
  const carried = `${present ?? 'carried and encrypted'}${exits?.fallback ? `, to a fallback exit (${exits.fallback.reason})` : ''}`;
  const rest = (present !== undefined && waits_for) || (exits && carried);
  if (gravest === undefined) return rest ?? 'unknown: only the entry knows';
  return [...faults.map(textOf), ...(rest ? [`otherwise ${rest}`] : [])].join('; ');
}
