/** Why a service was as fast or slow as it was: the first lines of `history`. */
import { callLossText } from '../../events/call-loss.ts';
import { DIRECTIONS, figureText } from '../../events/line-test.ts';
import { megabitsText, paceText } from '../../events/text/throughput.ts';
import { spanText, utcText } from '../../src/vocabulary/time/moment.ts';
import type { Context } from '../context.ts';
import { NEARBY_MS, type Speed } from '../members/entry-speed.ts';
import { unmeasuredText, WITHOUT_CLIENTS } from '../members/measured.ts';
import { millisecondsText } from './figures.ts';
import { authorText, entry } from './story.ts';

type Measurement = NonNullable<Speed['measurement']>;
type Around = NonNullable<Speed['around']>;
type Rates = { readonly download_mbps: number; readonly upload_mbps: number };
type Field = readonly [title: string, lines: readonly string[]];

/** Of each list. The JSON output has more. */
const MOST = 3;

function paceLines(pace: Measurement['download']): readonly string[] {
  if (pace === null) return ['unknown'];
  return [`${paceText(pace)}${pace.limited_by === 'idle' ? '' : ` (peak ${megabitsText(pace.peak_mbps)})`}`];
}

const LINE = [
  ['download_mbps', (value: number) => `download up to ${megabitsText(value)}`, megabitsText],
  ['upload_mbps', (value: number) => `upload up to ${megabitsText(value)}`, megabitsText],
  ['round_trip_ms', (value: number) => `round trip ${millisecondsText(value)}`, millisecondsText],
  [
    'loss_percent',
    (value: number) => `loss ${figureText(value)} %`,
    (value: number) => `${figureText(value)} %`,
  ],
] as const;

const lineLines = ({ line, usual_line }: Measurement): readonly string[] =>
  LINE.flatMap(([key, sentence, figure]) => {
    const [then, usual] = [line?.[key], usual_line?.[key]];
    return then == null ? [] : `${sentence(then)}${usual == null ? '' : ` (usually ${figure(usual)})`}`;
  });

function userLine(name: string, rates: Rates): string {
  const moving = DIRECTIONS.filter((way) => rates[`${way}_mbps`] >= 0.001);
  return `${name}: ${moving.map((way) => `${way} ${megabitsText(rates[`${way}_mbps`])}`).join(', ') || 'under 1 kbit/s'}`;
}

function clientLines({ clients, clients_kept }: Measurement): readonly string[] {
  const named = clients.filter(({ address }) => address !== null).slice(0, MOST);
  const rest = clients.filter((one) => !named.includes(one));
  const sum = (key: keyof Rates): number => rest.reduce((all, one) => all + one[key], 0);
  const others = { download_mbps: sum('download_mbps'), upload_mbps: sum('upload_mbps') };
  const why = WITHOUT_CLIENTS[clients_kept];
  return [
    ...named.map((one) => userLine(one.address ?? '', one)),
    ...(named.length > 0 && rest.length > 0 ? [userLine('others', others)] : []),
    ...(why === undefined ? [] : [named.length > 0 ? why : `unknown: ${why}`]),
  ];
}

function measuredFields({ measurement, entry: { name, error } }: Speed): readonly Field[] {
  if (measurement === null) return [['Unknown', [`${name} returned no measurements: ${error}`]]];
  if (measurement.measured_ms === 0) return [['Unknown', [`${name} has no measurements for this time`]]];
  const { download, upload, connections, failures, other_services } = measurement;
  const unmeasured = unmeasuredText(measurement);
  const calls = measurement.call_loss && callLossText(measurement.call_loss);
  return [
    ['Download', paceLines(download)],
    ['Upload', paceLines(upload)],
    ['Incomplete', unmeasured === undefined ? [] : [unmeasured]],
    ['Connections', connections || failures ? [`${connections ?? 0} new, ${failures ?? 0} failed`] : []],
    ['Path', lineLines(measurement)],
    ['VoIP loss', calls === undefined ? [] : [calls]],
    ['Clients', clientLines(measurement)],
    ['Same link', other_services.slice(0, MOST).map((one) => userLine(`service ${one.name}`, one))],
  ];
}

const withRest = (shown: readonly string[], count: number): readonly string[] =>
  count > shown.length ? [...shown, `${count - shown.length} more with --json`] : shown;

/** A warning that had stood for long, and concerns neither the service nor its ends, explains no slowness. */
function problemLines({ problems }: Around, { service, entry: own }: Speed): readonly string[] {
  const subjects = [service, ...problems.map(({ name }) => name)];
  const all = problems.flatMap(({ name, answer }) =>
    (answer?.incidents ?? [])
      .filter(({ severity }) => severity !== 'info')
      .map(({ severity, cause, from, text }) => ({
        text: `on ${name}: ${text}.`,
        matters:
          severity === 'critical' ||
          answer?.periods.some((one) => one.cause === cause && one.service === service) ||
          answer?.conditions.some(
            ({ code, subject }) => code === cause && subjects.includes(subject ?? ''),
          ) ||
          Date.parse(answer?.at ?? '') - Date.parse(from ?? '') <= NEARBY_MS,
      })),
  );
  const found = all.filter(({ matters }) => matters).map(({ text }) => text);
  const unknown = problems.flatMap(({ peer_id, name, answer, error }) => {
    const why = error ?? answer?.unrecorded;
    const isTold = peer_id === own.peer_id && error === own.error && error !== null;
    return why ? `unknown on ${name}${isTold ? '' : `: ${why}`}` : [];
  });
  if (found.length + unknown.length > 0) return [...withRest(found.slice(0, MOST), found.length), ...unknown];
  return [all.length === 0 ? 'none' : `no new ones (${all.length} older with --json)`];
}

/** A change can only be a cause if it came before the period's end, so those have the first claim. */
function eventLines({ events }: Around, until: string | undefined): readonly string[] {
  const end = events.findLastIndex(({ time }) => until === undefined || time < until) + 1;
  const first = Math.max(0, end - MOST);
  const shown = events
    .slice(first, first + MOST + 1)
    .map((event) => `${utcText(event.time).slice(11, 19)} ${event.text} (by ${authorText(event)})`);
  return events.length === 0 ? ['none within an hour'] : withRest(shown, events.length);
}

export function speedLines(speed: Speed, { output }: Context): readonly string[] {
  const { measurement, around } = speed;
  const fields: readonly Field[] = [
    ...measuredFields(speed),
    ['Problems', around ? problemLines(around, speed) : []],
    ['Changes', around ? eventLines(around, measurement?.until) : []],
  ];
  const way = speed.exit === null ? `at ${speed.entry.name}` : `from ${speed.entry.name} to ${speed.exit}`;
  const when = measurement ? `, ${spanText(measurement.since, measurement.until)} UTC` : '';
  const indent = ' '.repeat('  Connections: '.length);
  return [
    output.style.bold(entry(`Speed of ${speed.service} ${way}${when}`, output.columns, '')),
    ...fields.flatMap(([title, lines]) =>
      lines.map((line, index) => {
        const head = index === 0 ? `  ${title}:` : '';
        return head + entry(line, output.columns, indent).slice(head.length);
      }),
    ),
  ];
}
