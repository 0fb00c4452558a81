/** One plot over time, with a line at each event. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { isoTime } from '../../events/time/hlc.ts';
import type { LogEvent } from './answers.ts';

interface Props {
  readonly title: string;
  readonly times: readonly number[];
  /** One or two. */
  readonly lines: readonly (readonly (number | null)[])[];
  readonly text: (value: number) => string;
  readonly events: readonly LogEvent[];
  /** The time that the timeline shows. */
  readonly mark: string | undefined;
}

const HEIGHT = 190;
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

export function Plot(props: Props) {
  const { title, times, lines, text, events, mark } = props;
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
    const made = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        ms: 1,
        legend: { show: false },
        cursor: { sync: { key: 'traffic' }, y: false, drag: { x: false } },
        scales: { y: { range: (_, _least, most) => [0, (most || 1) * 1.1] } },
        axes: [
          {
            ...axis,
            size: 28,
            gap: 10,
            space: 80,
            grid: { show: false },
            values: (_, times) => times.map((time) => isoTime(time).slice(11, 19)),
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
        hooks: { draw: [draw], setCursor: [point] },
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
  }, []);
  useLayoutEffect(() => {
    plot.current?.setData([[...times], ...lines.map((line) => [...line])]);
  }, [lines, events, mark]);

  const index = pointer.index ?? times.findLastIndex((time) => !mark || time <= Date.parse(mark));
  const peak = Math.max(0, ...lines.flat().map(Number));
  return (
    <section class="card plot">
      <div class="heading directions">
        <h2 class="grow">{title}</h2>
        {lines.map(({ [index]: value }, line) => (
          <b key={COLOURS[line]}>{value == null ? '–' : text(value)}</b>
        ))}
      </div>
      <div ref={box} role="img" aria-label={`${title}, at most ${text(peak)}`} />
      <p class="muted">{pointer.event && `${pointer.event.actor}: ${pointer.event.text}`}</p>
    </section>
  );
}
