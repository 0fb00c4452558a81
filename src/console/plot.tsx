/** One plot over time, with a line at each event. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { isoTime } from '../../events/hlc.ts';
import type { LogEvent, Samples } from './answers.ts';

export interface PlotKind {
  readonly title: string;
  readonly metrics: readonly Exclude<keyof Samples, 'times'>[];
  readonly text: (value: number) => string;
}

const HEIGHT = 150;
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
  ctx.stroke(new Path2D(`M${x} ${bbox.top}v${bbox.height}`));
  ctx.fill(new Path2D(`M${x} ${bbox.top}l${-4 * unit} ${-7 * unit}h${8 * unit}z`));
  ctx.restore();
}

export function Plot(props: {
  readonly kind: PlotKind;
  readonly samples: Samples;
  readonly events: readonly LogEvent[];
  readonly mark: string | undefined;
}) {
  const { kind, samples, events, mark } = props;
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
      font: '11px system-ui, sans-serif',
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
            size: 26,
            space: 80,
            grid: { show: false },
            values: (_, times) => times.map((time) => isoTime(time).slice(11, 19)),
          },
          {
            ...axis,
            size: 76,
            grid: { stroke: () => colour('--rule'), width: 1 },
            values: (_, values) => values.map(kind.text),
          },
        ],
        series: [
          {},
          ...COLOURS.slice(0, kind.metrics.length).map((name) => ({
            width: 2,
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
  }, [kind]);
  useLayoutEffect(() => {
    plot.current?.setData([[...samples.times], ...kind.metrics.map((metric) => [...samples[metric]])]);
  }, [samples, events, mark]);

  const index = pointer.index ?? samples.times.findLastIndex((time) => !mark || time <= Date.parse(mark));
  const peak = Math.max(0, ...kind.metrics.flatMap((metric) => samples[metric].map(Number)));
  return (
    <section class="card plot">
      <div class="heading">
        <h2 class="grow">{kind.title}</h2>
        {kind.metrics.map((metric) => {
          const value = samples[metric][index];
          return (
            <b key={metric}>
              {kind.metrics.length > 1 && `${metric} `}
              {value == null ? 'not measured' : kind.text(value)}
            </b>
          );
        })}
      </div>
      <div ref={box} role="img" aria-label={`${kind.title}, at most ${kind.text(peak)}`} />
      <p class="muted">{pointer.event && `${pointer.event.actor}: ${pointer.event.text}`}</p>
    </section>
  );
}
