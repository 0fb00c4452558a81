/** The bar of all events, with one or two marks to drag. */

import { useMemo, useRef, useState } from 'preact/hooks';
import { isoTime } from '../vocabulary/time/hlc.ts';
import type { Past, Summary } from './answers.ts';
import { counted } from './format.ts';
import { useSession } from './session.ts';

type Entry = Past['entries'][number];
export type Mark = 'at' | 'from';

const HEIGHT = 60;
const COLUMN = 36;
/** Rare kinds have lanes of their own above the columns, so that one drift shows beside thousands of changes. */
const LANES = { fault: 2, drift: 9, repair: 16 } as const;
const DAY_MS = 86_400_000;

const LANES_OF: Readonly<Partial<Record<Entry['kind'], readonly (keyof typeof LANES)[]>>> = {
  incident: ['fault'],
  plaintext: ['fault'],
  drift: ['drift'],
  repair: ['drift', 'repair'],
};

/** The lanes show the incidents of the whole cluster, each for as long as it lasted, in place of this host's own events. */
function withEntries(summary: Summary, entries: readonly Entry[]): Summary {
  const [since, count] = [Date.parse(summary.since), summary.buckets.length];
  const length = Math.max(1, Date.parse(summary.until) - since);
  const indexOf = (time: string) =>
    Math.min(count - 1, Math.floor(((Date.parse(time) - since) / length) * count));
  const buckets = summary.buckets.map((one) => ({ ...one, fault: 0, drift: 0, repair: 0 }));
  for (const { kind, cause, time, until, severity, services } of entries) {
    // A warning about a setting, and a deleted route, may stand for months.
    const lasts =
      (cause !== 'no_route' || until !== null) &&
      kind !== 'plaintext' &&
      (severity === 'critical' || services.length > 0);
    const last = indexOf(lasts ? (until ?? summary.until) : time);
    for (const bucket of buckets.slice(Math.max(0, indexOf(time)), Math.max(0, last + 1)))
      for (const lane of LANES_OF[kind] ?? []) bucket[lane] += 1;
  }
  return { ...summary, buckets };
}

/** One SVG path for each kind. A bucket is 1 wide, and columns grow with the logarithm of their events. */
function shapesOf({ buckets }: Summary): readonly (readonly [kind: string, path: string])[] {
  const most = Math.log1p(Math.max(4, ...buckets.map(({ change, other }) => change + other)));
  const box = (index: number, top: number, height: number) => `M${index + 0.12} ${top}h.76v${height}h-.76z`;
  const column = (index: number, events: number) => box(index, HEIGHT, (-COLUMN * Math.log1p(events)) / most);
  return [
    ['other', buckets.map(({ change, other }, index) => column(index, change + other)).join('')],
    ['change', buckets.map(({ change }, index) => column(index, change)).join('')],
    ...(['fault', 'drift', 'repair'] as const).map(
      (kind) =>
        [
          kind,
          buckets.map((bucket, index) => (bucket[kind] > 0 ? box(index, LANES[kind], 6) : '')).join(''),
        ] as const,
    ),
  ];
}

export function Bar(props: {
  readonly summary: Summary;
  readonly entries: readonly Entry[] | undefined;
  readonly at: number | undefined;
  readonly from: number | undefined;
  readonly step: (mark: Mark, forward: boolean) => void;
}) {
  const { place, go, zone } = useSession();
  const bar = useRef<HTMLDivElement>(null);
  // The scale stands still under the pointer.
  const [drag, setDrag] = useState<{ readonly mark: Mark; readonly summary: Summary } | undefined>(undefined);
  const { summary } = drag ?? props;
  const { entries } = props;
  const shapes = useMemo(
    () => shapesOf(entries ? withEntries(summary, entries) : summary),
    [summary, entries],
  );
  const since = Date.parse(summary.since);
  const length = Math.max(1, Date.parse(summary.until) - since);
  const within = (share: number) => Math.max(0, Math.min(1, share));
  const shareOf = (mark: Mark) => within(((props[mark] ?? since + length) - since) / length);
  const timeAt = (share: number) => isoTime(Math.round(since + within(share) * length));
  const moveTo = (mark: Mark, share: number) => ({
    [mark]: mark === 'at' && share >= 1 && !place.end ? undefined : timeAt(share),
  });
  const pointed = ({ clientX }: PointerEvent) => {
    const { left = 0, width = 1 } = bar.current?.getBoundingClientRect() ?? {};
    return (clientX - left) / width;
  };

  const grab = (event: PointerEvent) => {
    if (event.button !== 0) return;
    const distance = (mark: Mark) => Math.abs(shareOf(mark) - pointed(event));
    const mark = event.shiftKey || (place.from && distance('from') <= distance('at')) ? 'from' : 'at';
    bar.current?.setPointerCapture(event.pointerId);
    setDrag({ mark, summary });
    go(moveTo(mark, pointed(event)), 'preview');
  };
  const drop = (event: PointerEvent) => {
    if (drag) go(event.type === 'pointerup' ? moveTo(drag.mark, pointed(event)) : {});
    setDrag(undefined);
  };
  const press = (mark: Mark, event: KeyboardEvent) => {
    const jumps: Record<string, number> = {
      Home: 0,
      End: 1,
      PageUp: shareOf(mark) + 0.1,
      PageDown: shareOf(mark) - 0.1,
    };
    const share = jumps[event.key];
    if (event.altKey || (share === undefined && !event.key.startsWith('Arrow'))) return;
    event.preventDefault();
    if (share === undefined) props.step(mark, event.key === 'ArrowRight' || event.key === 'ArrowUp');
    else go(moveTo(mark, share));
  };

  const marks: readonly Mark[] = place.from ? ['from', 'at'] : ['at'];
  const total = summary.buckets.flatMap(Object.values<number>).reduce((sum, count) => sum + count, 0);
  const percent = (share: number) => `${share * 100}%`;
  return (
    <>
      <div
        class="bar"
        ref={bar}
        onPointerDown={grab}
        onPointerMove={(event) => drag && go(moveTo(drag.mark, pointed(event)), 'preview')}
        onPointerUp={drop}
        onPointerCancel={drop}
      >
        <svg
          viewBox={`0 0 ${summary.buckets.length} ${HEIGHT}`}
          preserveAspectRatio="none"
          role="img"
          aria-label={counted(total, 'event')}
        >
          {shapes.map(([kind, path]) => (
            <path key={kind} data-tone={kind} d={path} />
          ))}
        </svg>
        <div class="later" style={{ left: percent(Math.max(...marks.map(shareOf))) }} />
        {place.from && (
          <div
            class="between"
            style={{
              left: percent(Math.min(...marks.map(shareOf))),
              width: percent(Math.abs(shareOf('at') - shareOf('from'))),
            }}
          />
        )}
        {marks.map((mark) => (
          <div
            key={mark}
            class={`mark ${mark}`}
            style={{ left: percent(shareOf(mark)) }}
            role="slider"
            tabIndex={0}
            aria-label={mark === 'at' ? 'Moment shown' : 'Start of the comparison'}
            aria-valuenow={Math.round(shareOf(mark) * 100)}
            aria-valuetext={props[mark] === undefined ? 'live' : zone.text(props[mark])}
            onKeyDown={(event) => press(mark, event)}
          />
        ))}
      </div>
      <div class="axis">
        <span>{zone.text(since)}</span>
        {[0.25, 0.5, 0.75, 1].map((share) => (
          <span key={share}>{zone.text(timeAt(share)).slice(...(length > DAY_MS ? [0, 16] : [11, 19]))}</span>
        ))}
      </div>
    </>
  );
}
