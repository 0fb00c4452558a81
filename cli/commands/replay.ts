import { printable } from '../../events/text/describe.ts';
import type { Directory } from '../../projections/history/directory.ts';
import { DESIRED_NAMES, type ProjectionName } from '../../projections/projection-names.ts';
import type { verifyFolds } from '../../projections/verify-log.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Answer, Replayed, StateCompared } from '../answers.ts';
import type { Run } from '../command.ts';
import type { PastState } from '../compose/past.ts';
import type { Context } from '../context.ts';
import { effectText } from '../effect/text.ts';
import { usageFailure } from '../failure.ts';
import { type Row, show, showTime } from '../fields.ts';
import { withProgress } from '../output/progress.ts';
import type { Style } from '../output/style.ts';
import { type Find, findOn } from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { notePastEnd, readMoment } from '../parse/moment.ts';
import { actorText } from '../text/event-line.ts';
import { noteLate, readEffective } from '../text/late-note.ts';
import { changeLines } from './timeline.ts';

/** Default time-out of requests that fold the whole log, at about 10 s for a million events. */
const WHOLE_LOG_MS = 600_000;

type Verified = Answer<'GET /v1/replay/verify'> | Awaited<ReturnType<typeof verifyFolds>>;
type Mark = Replayed['last_change'];

interface Question {
  /** As the API takes it. */
  readonly until: string | undefined;
  readonly diffWith: string | undefined;
  readonly projection: ProjectionName | undefined;
  readonly effective: true | undefined;
}

/** Where the answers come from: a running agent, or a database file. Both answer alike. */
interface Source {
  readonly find: Find;
  state(question: Question): Promise<Replayed>;
  compare(question: Question): Promise<StateCompared>;
  verify(): Promise<Verified>;
  close(): void;
}

async function agentSource(context: Context, timeoutMs?: number): Promise<Source> {
  const client = await context.hostClient(timeoutMs);
  const ask = ({ until, projection, diffWith, effective }: Question) =>
    client.get('/v1/replay', { query: { until, projection, diff_with: diffWith, effective } });
  return {
    find: findOn(client),
    state: async (question) => (await ask(question)) as Replayed,
    compare: async (question) => (await ask(question)) as StateCompared,
    verify: async () => await client.get('/v1/replay/verify'),
    close: () => {},
  };
}

async function fileSource(context: Context, path: string): Promise<Source> {
  const now = context.clock.now();
  const shown = <Result>(work: Promise<Result>) => withProgress(context, `replaying ${path}`, () => work);
  const [{ openLogReader }, { momentOf }, { differenceAt, stateAt }, { directoryOf }, { verifyFolds }] =
    await Promise.all([
      import('../../events/log/log.ts'),
      import('../../src/vocabulary/time/moment.ts'),
      import('../../projections/history/replay-question.ts'),
      import('../../projections/history/directory.ts'),
      import('../../projections/verify-log.ts'),
    ]);
  const log = openLogReader({ path });
  let directory: Directory | undefined;
  const names = (): Directory => (directory ??= directoryOf(log));
  const source = { log, history: log, nameOf: (id: string) => names().nameOf(id) };
  const at = (text: string | undefined) => (text === undefined ? undefined : momentOf(text, now));
  const asked = ({ until, projection, effective }: Question) =>
    ({ until: at(until), projection, basis: effective ? 'effect' : 'made' }) as const;
  return {
    find: (name, as) => names().find(name, as),
    state: (question) => shown(stateAt(source, asked(question))),
    compare: (question) => shown(differenceAt(source, at(question.diffWith), asked(question))),
    verify: async () => ({ ...(await shown(verifyFolds(log))) }),
    close: () => log.close(),
  };
}

function readQuestion(context: Context, input: Input): Question {
  const moment = (flag: string): string | undefined => {
    const given = input.text(flag);
    return given === undefined ? undefined : readMoment(context, given, flag);
  };
  return {
    until: moment('until'),
    diffWith: moment('diff-with'),
    projection: input.text('projection') as ProjectionName | undefined,
    effective: readEffective(input),
  };
}

export const replay: Run = async (context, input) => {
  const question = readQuestion(context, input);
  const verify = input.flag('verify');
  const rebuild = input.flag('rebuild');
  const path = input.text('db');
  const asked = question.until ?? question.diffWith ?? question.projection;
  if ((verify || rebuild) && asked !== undefined)
    throw usageFailure(
      `--${verify ? 'verify' : 'rebuild'} applies to the whole log; leave out --until, --projection and --diff-with.`,
    );
  if (
    input.flag('compose') &&
    (verify || rebuild || (question.diffWith ?? question.projection) !== undefined)
  )
    throw usageFailure(
      '--compose prints the whole state at one time; combine it only with --until, --effective and --db.',
    );
  if (verify && rebuild) throw usageFailure('--rebuild verifies too; leave out --verify.');
  if (rebuild && path !== undefined)
    throw usageFailure('--rebuild works only on a running agent. To check a file, use --verify.');
  if (rebuild) {
    const client = await context.hostClient(WHOLE_LOG_MS);
    const result = await client.post('/v1/replay/rebuild', { body: {} });
    await context.output.either(result, () => verified(result, 'rebuilt', context.output.style));
    return EXIT.success;
  }
  const source =
    path === undefined
      ? await agentSource(context, verify ? WHOLE_LOG_MS : undefined)
      : await fileSource(context, path);
  try {
    if (verify) {
      const result = await source.verify();
      await context.output.either(result, () => verified(result, 'verified', context.output.style));
      return result.matches ? EXIT.success : EXIT.different;
    }
    if (question.diffWith !== undefined) {
      const result = await source.compare(question);
      notePastEnd(context, question.diffWith, result.from);
      notePastEnd(context, question.until, result.to);
      const marks = result.changes.flatMap((change) => [change, ...change.fields].map(({ event }) => event));
      const names = await actorNames(marks, source);
      const story =
        question.projection || context.output.format !== 'table' ? '' : await storyText(context, result);
      await context.output.either(
        result,
        () =>
          story +
          differences(result, names, context.output.style, story !== '') +
          settingsText(result, context.output.style) +
          networksText(result, context.output.style) +
          effectLines(result, context),
      );
      noteLate(context, result.late, question.effective);
      return EXIT.success;
    }
    const state = await source.state(question);
    notePastEnd(context, question.until, state);
    if (input.flag('compose')) {
      const [{ fileData, renderFile, specOf }, { replayedCluster }] = await Promise.all([
        import('../compose/export.ts'),
        import('../compose/replayed.ts'),
      ]);
      const { spec, left } = specOf(replayedCluster(state.state as object as PastState));
      await context.output.either(fileData(spec), () =>
        renderFile(
          spec,
          left.map((reason) => `${reason}.`),
        ),
      );
      noteLate(context, state.late, question.effective);
      return EXIT.success;
    }
    // A state is a tree; YAML is the readable form of one.
    const { largeToYaml } = await import('../output/yaml-writer.ts');
    const last = state.last_change;
    const { late, ...rest } = state;
    const shown = { ...rest, last_change: last ? markText(last, await actorNames([last], source)) : null };
    await context.output.either(state, () => largeToYaml(shown));
    noteLate(context, late, question.effective);
    return EXIT.success;
  } finally {
    source.close();
  }
};

/** The commands between the two points in time, as the timeline tells them. */
async function storyText(context: Context, { from, to }: StateCompared): Promise<string> {
  const [after = '', until = ''] = [from, to]
    .map(({ last_change }) => last_change?.time ?? isoTime(0))
    .sort();
  const lines = after === until ? [] : await changeLines(context, after, until);
  return lines.length === 0 ? '' : `${lines.join('\n')}\n\n`;
}

function verified(result: Verified, what: string, style: Style): string {
  const head = `${show(result, 'events')} events up to position ${show(result, 'position')} were replayed from the start.\n`;
  const digest = show(result, 'replayed_digest');
  const problems = 'problems' in result ? result.problems.map((one) => `${String(one)}\n`) : [];
  if ('snapshot_position' in result && result.snapshot_position === null)
    return `${head}${problems.join('')}No snapshot to compare with. Digest ${digest}\n`;
  if (result.matches) return `${head}${style.green(`${what}: the digests match`)}, ${digest}\n`;
  const live = show(result, 'live_digest');
  return (
    `${head}${problems.join('')}${style.red(`the digests differ in: ${show(result, 'differing')}`)}\n` +
    `  live:     ${live}\n  replayed: ${digest}\n` +
    (what === 'rebuilt'
      ? 'The agent now uses the state that it rebuilt from the event log.\n'
      : "'arctic replay --rebuild' repairs the live state.\n")
  );
}

type Names = ReadonlyMap<string, string | undefined>;

async function actorNames(marks: readonly Mark[], { find }: Source): Promise<Names> {
  const names = new Map<string, string | undefined>();
  for (const id of new Set(marks.flatMap((mark) => mark?.actor.id ?? [])))
    names.set(id, (await find(id, 'actor'))?.matches[0]?.name);
  return names;
}

/** `position 12, 2026-03-01 12:00:00 UTC, network-team from 10.0.0.9 (route.added evt_...)`. */
function markText(mark: Mark, names: Names): string {
  if (!mark) return 'no single event between the two points in time';
  return `position ${show(mark, 'position')}, ${showTime(mark, 'time')}, ${actorText(mark.actor, names.get(mark.actor.id ?? ''))} (${show(mark, 'type')} ${show(mark, 'id')})`;
}

const valueText = (value: unknown): string =>
  value === null || value === undefined
    ? 'nothing'
    : typeof value === 'string'
      ? printable(value)
      : JSON.stringify(value);

const rowText = (row: Row | null): string =>
  row
    ? Object.entries(row)
        .filter(([, value]) => value !== null)
        .map(([key, value]) => `${key}=${valueText(value)}`)
        .join(' ')
    : '';

/** `position 12 (last change: position 5, 2026-03-01 12:00:00)`. */
function momentText(moment: StateCompared['from']): string {
  const last = moment.last_change;
  const change = last
    ? `last change: position ${show(last, 'position')}, ${showTime(last, 'time')}`
    : 'before the first change';
  return `position ${show(moment, 'position')} (${change})`;
}

function settingsText({ settings }: StateCompared, style: Style): string {
  if (settings === undefined) return '';
  const lines = settings.flatMap(({ name, before, after, event }) => [
    style.yellow(printable(`  ~ ${name}: ${before ?? 'default'} -> ${after ?? 'default'}`)),
    style.dim(`      by ${markText(event, new Map())}`),
  ]);
  return `\n${style.bold('settings of this host:')}\n${lines.join('\n')}\n`;
}

function networksText({ networks }: StateCompared, style: Style): string {
  if (networks?.[0] === undefined) return '';
  const lines = networks.map(({ kind, cidr, interface: device }) =>
    style[kind === 'added' ? 'green' : 'red'](
      printable(`  ${kind === 'added' ? '+' : '-'} ${cidr} on ${device}`),
    ),
  );
  const by = style.dim(`      by ${markText(networks[0].event, new Map())}`);
  return `\n${style.bold("attached networks in this host's routes:")}\n${[...lines, by].join('\n')}\n`;
}

const effectLines = ({ effect, changes }: StateCompared, { output, clock }: Context): string =>
  effect && (changes.length > 0 || effect.changes.length > 0)
    ? `\n${effectText(effect, output.style, clock.now(), false)}\n`
    : '';

/** One network of a site changes the derived state of every service. Beyond this number, those differences are only counted. */
const MAX_DERIVED = 4;

/** @param isBrief the commands have been told */
function differences(result: StateCompared, names: Names, style: Style, isBrief: boolean): string {
  const changes = result.changes;
  const head = style.dim(`from ${momentText(result.from)}\nto   ${momentText(result.to)}`);
  if (changes.length === 0)
    return `${head}\nNo difference${(result.settings ?? result.networks) ? ' in the cluster' : ''}.\n`;
  const lines = [head];
  let section = '';
  const derived = changes.filter(({ projection }) => DESIRED_NAMES.some((name) => name === projection));
  const counted = new Set(isBrief && derived.length > MAX_DERIVED ? derived : []);
  for (const change of changes.filter((one) => !counted.has(one))) {
    const projection = show(change, 'projection');
    if (projection !== section) lines.push('', style.bold(`${projection}:`));
    section = projection;
    const name = `${show(change, 'label')} (${show(change, 'item')})`;
    const by = (mark: Mark) => style.dim(`by ${markText(mark, names)}`);
    const kind = change.kind;
    if (kind === 'changed') lines.push(style.yellow(`  ~ ${name}`));
    else
      lines.push(
        kind === 'added' ? style.green(`  + ${name}`) : style.red(`  - ${name}`),
        `      ${rowText(change[kind === 'added' ? 'after' : 'before'])}`,
        `      ${by(change.event)}`,
      );
    for (const field of change.fields) {
      const value = kind === 'removed' ? field.before : field.after;
      const was = kind === 'changed' ? `: ${valueText(field.before)} -> ` : '=';
      lines.push(`      ${show(field, 'field')}${was}${valueText(value)}`, `        ${by(field.event)}`);
    }
  }
  if (counted.size > 0) lines.push('');
  for (const [name, { length }] of Map.groupBy(counted, ({ projection }) => projection))
    lines.push(
      `${style.bold(`${name}:`)} ${length} ${length === 1 ? 'difference' : 'differences'}; see --projection ${name}`,
    );
  const count = (kind: string): number => changes.filter((change) => change.kind === kind).length;
  lines.push('', `${count('added')} added, ${count('changed')} changed, ${count('removed')} removed`);
  return `${lines.join('\n')}\n`;
}
