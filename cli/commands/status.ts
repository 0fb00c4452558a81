import type { Static } from 'typebox';
import { EXIT } from '../../events/errors.ts';
import { utcText } from '../../events/moment.ts';
import type { Status } from '../../src/api/schemas/questions.ts';
import type { Answer, BriefService, Immutable } from '../answers.ts';
import { briefServices } from '../brief-services.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { remarksText } from '../event-line.ts';
import { Refusal } from '../failure.ts';
import { readBound } from '../filters.ts';
import { statusWord } from '../service-status.ts';
import { carriageText, entry, repairText } from '../story.ts';

type Cluster = Answer<'GET /v1/cluster/status'>;

interface Section {
  readonly title: string;
  /** The most important first. */
  readonly entries: readonly string[];
  /** Entries in all, if the agent sent only some. */
  readonly count?: number;
  /** The count is a lower bound. */
  readonly atLeast?: boolean;
  /** The command that shows the rest. */
  readonly more: string;
}

/** A screen of 24 lines, less the prompt. */
const SCREEN_LINES = 23;

/** A narrow credential, a suspended license or an older agent costs one section, not the whole answer. */
const orRefusal = <T>(answer: Promise<T>): Promise<T | Refusal> =>
  answer.catch((error: unknown) => {
    if (error instanceof Refusal) return error;
    throw error;
  });

const refused = (title: string, { message }: Refusal): Section => ({
  title,
  entries: [`not available: ${message}`],
  more: 'status | less',
});

function peerSection({ peers }: Cluster): Section {
  const others = peers.filter(({ is_local, state }) => !is_local && state !== 'left' && state !== 'removed');
  const entries = ['unreachable', 'pending', 'active'].flatMap((state) => {
    const names = others.filter((peer) => peer.state === state).map(({ name }) => name);
    const shown = `${names.slice(0, 6).join(', ')}${names.length > 6 ? ` and ${names.length - 6} more` : ''}`;
    return names.length === 0 ? [] : [`${state}: ${shown}`];
  });
  return { title: 'Peers', entries, more: 'peers list' };
}

function serviceSection(services: readonly BriefService[], { peers, peer_id }: Cluster): Section {
  const name = (id: string): string => peers.find((peer) => peer.id === id)?.name ?? id;
  const rank = (one: BriefService): number =>
    statusWord(one) !== 'applied' ? 0 : one.source_peer_id === peer_id ? 1 : 2;
  const entries = services
    .toSorted((a, b) => rank(a) - rank(b))
    .map((one) => {
      const source = name(one.source_peer_id);
      const way = rank(one) < 2 ? carriageText(one) : `state: ask --peer ${source}`;
      return `${one.name}: ${source} -> ${name(one.target_peer_id)}, ${one.route_count} route${one.route_count === 1 ? '' : 's'}, ${way}`;
    });
  return { title: 'Services', entries, more: 'services list' };
}

function activitySections(activity: Answer<'GET /v1/activity'>, now: number): readonly Section[] {
  const short = (time: string): string =>
    utcText(time).replace(utcText(now).slice(0, 11), '').replace(' UTC', '');
  const since = `since ${short(activity.since)} UTC`;
  return [
    {
      title: `Changes ${since}`,
      entries: activity.changes.map(
        ({ time, actor_name, text, similar, ...remarks }) =>
          `${short(time)} ${actor_name}: ${text}${similar === 0 ? '' : ` (and ${similar} similar)`}${remarksText(remarks)}`,
      ),
      count: activity.change_count,
      atLeast: !activity.all_counted,
      more: 'events tail',
    },
    {
      title: `Drift repaired ${since}`,
      entries: activity.repaired.map((one) => `${short(one.found_at)} ${repairText(one)}`),
      count: activity.repaired_count,
      more: 'drift',
    },
  ];
}

/** The sections take turns at the lines of the screen. A pipe gets every entry. */
function layOut(head: string, sections: readonly Section[], { output: { columns, style } }: Context): string {
  const height = (text: string): number => text.split('\n').length;
  const top = entry(head, columns, '');
  let free = columns === undefined ? Number.POSITIVE_INFINITY : SCREEN_LINES - height(top) - sections.length;
  const parts = sections.map((section) => ({ ...section, shown: [] as string[] }));
  for (let grew = true; grew; ) {
    grew = false;
    for (const { entries, shown } of parts) {
      const next = entries[shown.length];
      const text = next === undefined ? undefined : entry(next, columns);
      if (text === undefined || height(text) > free) continue;
      free -= height(text);
      shown.push(text);
      grew = true;
    }
  }
  const lines = parts.flatMap(({ title, entries, count = entries.length, atLeast, more, shown }) => {
    const rest =
      count === 0
        ? ' none'
        : shown.length < count
          ? style.dim(` ${atLeast ? 'at least ' : ''}${count - shown.length} more in 'arctic ${more}'`)
          : '';
    return [`${style.bold(`${title}:`)}${rest}`, ...shown];
  });
  return `${[top, ...lines].join('\n')}\n`;
}

export const status: Run = async (context, input) => {
  const since = readBound(context, input, 'since');
  const client = await context.hostClient();
  const cluster = await client.get('/v1/cluster/status');
  const [services, activity] = await Promise.all([
    orRefusal(briefServices(client)),
    orRefusal(client.get('/v1/activity', { query: { since } })),
  ]);
  const answer: Immutable<Static<typeof Status>> = {
    cluster,
    services: services instanceof Refusal ? null : services,
    activity: activity instanceof Refusal ? null : activity,
  };
  const now = context.clock.now();
  const host = cluster.peers.find(({ is_local }) => is_local);
  const problems = cluster.conditions.filter(({ severity }) => severity !== 'info');
  await context.output.either(answer, () =>
    layOut(
      `${host ? `${host.name} (${host.address})` : cluster.peer_id}, ${cluster.version}, license ${cluster.license_state}, ${utcText(now)}`,
      [
        {
          title: 'Problems',
          entries: problems.map(({ severity, text }) => `${severity}: ${text}`),
          more: 'doctor',
        },
        peerSection(cluster),
        services instanceof Refusal ? refused('Services', services) : serviceSection(services, cluster),
        ...(activity instanceof Refusal
          ? [refused('Changes and drift', activity)]
          : activitySections(activity, now)),
      ],
      context,
    ),
  );
  return EXIT.success;
};
