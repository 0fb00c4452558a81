/** Late changes in words, for the CLI and the console. */
import { utcText } from '../time/moment.ts';

export interface LateChange {
  readonly id: string;
  readonly position: number;
  readonly type: string;
  readonly text: string;
  readonly actor_name: string;
  readonly origin: string;
  readonly origin_name: string;
  readonly made_at: string;
  /** On the host that answers. */
  readonly effective_at: string;
}

export interface LateChanges {
  /** Name of the host that answers. */
  readonly host: string;
  /** The newest few, oldest first. */
  readonly changes: readonly LateChange[];
  readonly count: number;
  /** Further late events that were too many to read. They may concern the question too. */
  readonly unexamined: number;
  /** Set if the host joined after an asked time. The changes that it received then are not named. */
  readonly joined_at: string | null;
}

/** Two times within one second need their milliseconds. */
function bothTimes({ made_at, effective_at }: LateChange): readonly string[] {
  const isClose = utcText(made_at) === utcText(effective_at);
  return [made_at, effective_at].map((time) =>
    utcText(time).replace(' UTC', `${isClose ? time.slice(19, 23) : ''} UTC`),
  );
}

function lateText(change: LateChange, host: string): string {
  const [made, effect] = bothTimes(change);
  const skew = change.effective_at < change.made_at ? '; the clocks of the hosts differed' : '';
  return `${change.text} (made ${made} by ${change.actor_name} on ${change.origin_name}, took effect on ${host} ${effect}${skew})`;
}

/** One line for each named change, and one for the rest. */
export function lateLines({ host, changes, count, unexamined, joined_at }: LateChanges): readonly string[] {
  const more = count - changes.length + unexamined;
  return [
    ...(joined_at === null
      ? []
      : [`the changes that ${host} received when it joined the cluster, ${utcText(joined_at)}`]),
    ...changes.map((change) => lateText(change, host)),
    ...(more === 0 ? [] : [`... and ${unexamined === 0 ? '' : 'up to '}${more} more`]),
  ];
}
