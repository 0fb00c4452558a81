/** One plot over time, with a line at each event. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { isoTime } from '../vocabulary/time/hlc.ts';
import type { LogEvent } from './answers.ts';
import { useSession } from './session.ts';
import type { Zone } from './zone.ts';

interface Props {
  readonly title: string;
  readonly times: readonly number[];
  /** One or two. */
  readonly lines: readonly (readonly (number | null)[])[];
  /** Of the lines, where the page does not explain their colors. */
  readonly names?: readonly string[];
  readonly text: (value: number) => string;
  readonly events: readonly LogEvent[];
  /** The time that the timeline shows. */
  readonly mark: string | undefined;
  readonly isWide?: boolean;
}

const HEIGHT = 200;
const COLOURS = ['--blue', '--violet'];
const EVENT_COLOURS = {
  change: '--blue',
  drift: '--amber',
  fault: '--red',
  repair: '--green',
  other: '--muted',
};
/** An event this many pixels from the pointer is named under the plot. */
const NEAR = 8;

const colour = (name: string): string => getComputedStyle(document.documentElement).getPropertyValue(name);

function drawRule(plot: uPlot, time: string, name: string, dashed: boolean): void {
  const { ctx, bbox } = plot;
  const x = Math.round(plot.valToPos(Date.parse(time), 'x', true));
  if (x < bbox.left || x > bbox.left + bbox.width) return;
  const unit = devicePixelRatio;
  ctx.save();
  ctx.strokeStyle = ctx.fillStyle = colour(name);
  ctx.lineWidth = dashed ? unit : 2 * unit;
  ctx.setLineDash(dashed ? [3 * unit, 3 * unit] : []);
  ctx.fill(new Path2D(`M${x} ${bbox.top}l${-4 * unit} ${-7 * unit}h${8 * unit}z`));
  ctx.globalAlpha = dashed ? 0.45 : 1;
  ctx.stroke(new Path2D(`M${x} ${bbox.top}v${bbox.height}`));
  ctx.restore();
}

/** The time of day, or the day for steps of days. The day, or the year, stands under the first label and where it changes. */
function timeLabels(times: readonly number[], step: number, zone: Zone): string[] {
  const [from, to, larger] = step >= 86_400_000 ? [5, 10, 4] : [11, step < 60_000 ? 19 : 16, 10];
  const texts = times.map(zone.text);
  return texts.map((text, at) => {
    const below = text.slice(0, larger);
    return text.slice(from, to) + (texts[at - 1]?.startsWith(below) ? '' : `\n${below}`);
  });
}

export function Plot(props: Props) {
  const { title, times, lines, names, text, events, mark, isWide } = props;
  const { go, zone } = useSession();
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  const [pointer, setPointer] = useState<{ index?: number | null | undefined; event?: LogEvent | undefined }>(
    {},
  );

  useLayoutEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const axis = {
      stroke: () => colour('--muted'),
      ticks: { show: false },
      font: '11px Inter, system-ui, sans-serif',
    };
    const draw = (self: uPlot) => {
      for (const event of latest.current.events) drawRule(self, event.time, EVENT_COLOURS[event.kind], true);
      if (latest.current.mark) drawRule(self, latest.current.mark, '--amber', false);
    };
    const point = (self: uPlot) => {
      const { idx: index, left = 0 } = self.cursor;
      const isNear = ({ time }: LogEvent) =>
        index != null && Math.abs(self.valToPos(Date.parse(time), 'x') - left) < NEAR;
      setPointer({ index, event: latest.current.events.find(isNear) });
    };
    const zoom = (self: uPlot) => {
      const { left, width } = self.select;
      self.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
      if (width < NEAR) return;
      const [first, last] = [self.posToVal(left, 'x'), self.posToVal(left + width, 'x')];
      go({ span: `${Math.max(60, Math.ceil((last - first) / 1_000))}s`, end: isoTime(Math.round(last)) });
    };
    const made = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        ms: 1,
        legend: { show: false },
        cursor: {
          sync: { key: 'traffic', filters: { pub: (type) => type !== 'mousedown' && type !== 'mouseup' } },
          y: false,
          drag: { setScale: false },
        },
        ...(!zone.isLocal && { tzDate: (time: number) => uPlot.tzDate(new Date(time), 'Etc/UTC') }),
        scales: { y: { range: (_, _least, most) => [0, (most || 1) * 1.1] } },
        axes: [
          {
            ...axis,
            size: 40,
            gap: 8,
            space: (_, _axis, least, most) => (most - least < 300_000 ? 56 : 42),
            grid: { stroke: () => colour('--rule'), width: 1 },
            values: (_, times, _axis, _space, step) => timeLabels(times, step, zone),
          },
          {
            ...axis,
            size: 76,
            grid: { stroke: () => colour('--rule'), width: 1 },
            values: (_, values) => values.map(text),
          },
        ],
        series: [
          {},
          ...COLOURS.slice(0, lines.length).map((name) => ({
            width: 2,
            points: { size: 3 },
            stroke: () => colour(name),
            fill: () => `${colour(name)}22`,
          })),
        ],
        hooks: { draw: [draw], setCursor: [point], setSelect: [zoom] },
      },
      undefined,
      element,
    );
    plot.current = made;
    const resizing = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }));
    resizing.observe(element);
    return () => {
      resizing.disconnect();
      made.destroy();
    };
  }, [zone]);
  useLayoutEffect(() => {
    plot.current?.setData([[...times], ...lines.map((line) => [...line])]);
  }, [lines, events, mark, zone]);

  const index = pointer.index ?? times.findLastIndex((time) => !mark || time <= Date.parse(mark));
  const pointed = times[pointer.index ?? -1];
  const peak = Math.max(0, ...lines.flat().map(Number));
  return (
    <section class={isWide ? 'card plot wide' : 'card plot'}>
      <div class="heading directions">
        <h2 class="grow">{title}</h2>
        {lines.map(({ [index]: value }, line) => (
          <b key={COLOURS[line]}>
            {names && `${names[line]} `}
            {value == null ? '–' : text(value)}
          </b>
        ))}
      </div>
      <div ref={box} role="img" aria-label={`${title}, at most ${text(peak)}`} />
      <p class="muted">
        {pointer.event
          ? `${pointer.event.actor}: ${pointer.event.text}`
          : pointed !== undefined && zone.text(pointed)}
      </p>
    </section>
  );
}
