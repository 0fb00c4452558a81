/** The controls of the time, around the bar. */

import { useEffect, useRef, useState } from 'preact/hooks';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { calendarSpan, durationOf, MOMENT_SHAPE, momentText } from '../vocabulary/time/moment.ts';
import type { Network, Past } from './answers.ts';
import { messageOf } from './api.ts';
import { KIND_NAMES, NOTABLE } from './format.ts';
import { Author, Badge, Problem } from './parts.tsx';
import { rangeOf } from './place.ts';
import { useAnswer, useLoad, useSession } from './session.ts';
import { Bar, type Mark } from './timeline-bar.tsx';

const EVENTS_A_TICK = 100_000;
/** Up to this length the bar follows every event. */
const SHORT_LOG = 20_000;
const SPANS = ['5m', '1h', '24h', '7d', '30d', undefined];

/** Undefined for a position: only the agent knows its time. */
const timeOf = (mark: string | undefined): number | undefined => calendarSpan(mark ?? '')?.last;

function TimeField(props: {
  readonly mark: Mark;
  readonly label: string;
  readonly time: number | undefined;
  readonly onError: (error?: string) => void;
}) {
  const { go, pulse, zone } = useSession();
  const [typed, setTyped] = useState<string | undefined>(undefined);
  const submit = (event: Event) => {
    event.preventDefault();
    if (typed === undefined) return;
    const text = typed.trim();
    const moment = zone.read(text, Date.now() + pulse.skew);
    if (moment === undefined && text !== '') return props.onError(`'${text}' is not ${MOMENT_SHAPE}.`);
    props.onError();
    setTyped(undefined);
    // The address gets the full time: "yesterday" means another day when a colleague opens it.
    const isLive = props.mark === 'at' && text === 'now';
    go({
      [props.mark]:
        moment && !isLive ? momentText(moment, props.mark === 'at' ? 'last' : 'first') : undefined,
    });
  };
  return (
    <form onSubmit={submit}>
      <label>
        {props.label}
        <input
          value={typed ?? (props.time === undefined ? '' : zone.text(props.time))}
          placeholder="now, 2h, yesterday 14:00"
          spellcheck={false}
          onInput={(event) => setTyped(event.currentTarget.value)}
          onFocus={(event) => event.currentTarget.select()}
          onBlur={() => setTyped(undefined)}
        />
      </label>
    </form>
  );
}

export function Timeline({
  network,
  stale,
  past,
}: {
  readonly network: Network | undefined;
  readonly stale: boolean;
  readonly past: Past | undefined;
}) {
  const { api, place, go, pulse, zone } = useSession();
  const { host } = place;
  const [error, setError] = useState<string | undefined>(undefined);
  const [isOpen, setOpen] = useState(false);
  const length = durationOf(place.span ?? '');
  const end = timeOf(place.end);
  const range = rangeOf(place);
  // A summary of the whole log costs the agent time for each event, so a longer log is reloaded more rarely.
  const { head = 0, tick = 0 } = pulse;
  const version = `${Math.floor(tick / (length ? 1 : 1 + Math.floor(head / EVENTS_A_TICK)))} ${Math.min(head, SHORT_LOG)}`;
  const { data: summary } = useLoad([range, host], place.end ?? version, () =>
    api.get('/v1/timeline', range, { host }),
  );
  const first = useAnswer(
    '/v1/timeline/state',
    place.from && !timeOf(place.from) ? { at: place.from } : undefined,
  ).data;
  const latest = useAnswer(
    '/v1/timeline/events',
    network && { until: network.position, kind: NOTABLE, order: 'desc', limit: 1 },
  ).data?.events[0];
  const at = place.at === undefined ? undefined : (timeOf(place.at) ?? timeOf(network?.time));
  const from = timeOf(place.from) ?? timeOf(first?.time);

  const now = Date.now() + pulse.skew;
  const centredEnd = (ms: number | undefined) =>
    at && ms && at + ms / 2 < now ? isoTime(Math.round(at + ms / 2)) : undefined;
  useEffect(() => {
    // The bar follows a mark that a button or a typed time has moved beyond its ends.
    const behind = (end ?? now) - (at ?? now);
    if (length && !stale && (behind < 0 || behind > length * 1.05))
      go({ end: centredEnd(length) }, 'replace');
  }, [at, stale]);

  // Quick presses of a key each count, and each starts where the one before ended.
  const steps = useRef({ queue: Promise.resolve(), marks: { at: place.at, from: place.from } }).current;
  steps.marks = { at: place.at, from: place.from };
  async function move(mark: Mark, forward: boolean): Promise<void> {
    const { position } = await api.get('/v1/timeline/state', { at: steps.marks[mark] }, { host });
    const query = forward ? { since: position + 1, limit: 1 } : { until: position, order: 'desc', limit: 2 };
    const { events } = await api.get('/v1/timeline/events', { ...query, kind: NOTABLE }, { host });
    // The newest event by now is the one on display, so a step back goes to the one before it.
    const target = forward ? events[0]?.position : (events[1]?.position ?? 0);
    if (target === undefined && mark === 'from') return;
    steps.marks[mark] = target?.toString();
    setError(undefined);
    go({ [mark]: steps.marks[mark] });
  }
  const step = (mark: Mark, forward: boolean) => {
    steps.queue = steps.queue.then(() => move(mark, forward)).catch((error) => setError(messageOf(error)));
  };
  const compare = () =>
    go(
      place.from
        ? { from: undefined }
        : { page: 'changes', at: undefined, from: place.at ?? String((latest?.position ?? 1) - 1) },
    );

  return (
    <section class={isOpen || place.from ? 'timeline' : 'timeline folded'} aria-label="Timeline">
      <div class="controls">
        <div class="joined">
          <button
            type="button"
            aria-label="Previous event"
            title="Previous event"
            onClick={() => step('at', false)}
          >
            ←
          </button>
          <button type="button" aria-label="Next event" title="Next event" onClick={() => step('at', true)}>
            →
          </button>
          <button
            type="button"
            aria-pressed={!place.at}
            onClick={() => go({ at: undefined, end: undefined })}
          >
            Live
          </button>
        </div>
        <TimeField mark="at" label="Time" time={at} onError={setError} />
        <button type="button" class="fold" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {isOpen ? 'Less' : 'More'}
        </button>
        <button type="button" aria-pressed={Boolean(place.from)} onClick={compare}>
          Compare
        </button>
        {place.from && <TimeField mark="from" label="Since" time={from} onError={setError} />}
        <button
          type="button"
          aria-pressed={zone.isLocal}
          onClick={() => go({ zone: zone.isLocal ? undefined : 'local' }, 'replace')}
        >
          Local time
        </button>
        <div class="joined spans">
          {SPANS.map((span) => (
            <button
              key={span ?? 'all'}
              type="button"
              aria-pressed={place.span === span}
              onClick={() => go({ span, end: centredEnd(durationOf(span ?? '')) })}
            >
              {span ?? 'All'}
            </button>
          ))}
        </div>
      </div>
      <Problem error={error} />
      <div class="bar-room">
        {summary && <Bar summary={summary} entries={past?.entries} at={at} from={from} step={step} />}
      </div>
      <div class="caption">
        <p>
          {latest && (
            <>
              <Badge tone={latest.kind}>{zone.text(latest.time).slice(11, 19)}</Badge> {latest.text} ·{' '}
              <Author by={latest} />
            </>
          )}
        </p>
        <ul class="legend">
          {Object.entries(KIND_NAMES).map(([kind, name]) => (
            <li key={kind} data-tone={kind}>
              {name}
            </li>
          ))}
        </ul>
      </div>
    </section>
  );
}
