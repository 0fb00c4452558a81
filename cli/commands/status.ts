import { EXIT } from '../../src/vocabulary/errors.ts';
import { isPosition, utcText } from '../../src/vocabulary/time/moment.ts';
import type { Run } from '../command.ts';
import { orRefusal, Refusal, usageFailure } from '../failure.ts';
import { readBound } from '../parse/filters.ts';
import { memberAnswers, ownAnswers } from '../status/each-member.ts';
import { layOut, type Section } from '../status/screen.ts';
import {
  changeSection,
  commandSection,
  driftSection,
  hostSections,
  isSilent,
  memberSections,
  peerSection,
  problemSection,
  refused,
  serviceSection,
} from '../status/sections.ts';
import { siteTable } from '../text/sites.ts';
import { entry } from '../text/story.ts';
import { waitingHostText } from '../text/waiting-hosts.ts';
import { waySections } from '../text/ways.ts';
import { statusAt } from './status-at.ts';

export const status: Run = async (context, input) => {
  const since = readBound(context, input, 'since');
  const [all, details] = [input.flag('all'), input.flag('details')];
  const at = input.text('at');
  if (input.text('db') !== undefined && at === undefined)
    throw usageFailure(
      '--db also needs a time, because a database file records only past states. Give the time with --at.',
    );
  if (at !== undefined && since !== undefined) throw usageFailure('give either --at or --since, not both.');
  if (at !== undefined) return statusAt(context, at, { all, details });
  if (all && isPosition(since ?? ''))
    throw usageFailure(
      'a log position is specific to one host, so you cannot use a position with --all. Give a time instead.',
    );
  const client = await context.hostClient();
  const { output, clock } = context;
  const isText = output.format === 'table';
  const state = await client.get('/v1/status', { query: { details: details || all || !isText } });
  const { story, sites, ways } = state;

  const now = clock.now();
  const isWhole = details || since !== undefined;
  /** The peers and the services that make up the sites appear only on request. */
  const isBySite = sites !== undefined && !details;
  const view = { state, details, now };
  const readActivity = () => orRefusal(client.get('/v1/activity', { query: { since } }));
  async function recentSections(): Promise<readonly Section[]> {
    const commands = isBySite ? await commandSection(client, since, now, isWhole) : undefined;
    // The state has the repairs of the last hour.
    if (commands && since === undefined) return [commands, driftSection(view, commands.since)];
    const activity = await readActivity();
    if (activity instanceof Refusal) return [refused('Changes and drift', activity.message)];
    return [
      commands ?? changeSection(activity, now, isWhole),
      driftSection(view, activity.since, since === undefined ? undefined : activity),
    ];
  }
  const recent = isText ? await recentSections() : [];
  function screen(): string {
    const host = state.members.find(({ is_local }) => is_local);
    const head = `${host ? `${host.name} (${host.address})` : state.peer_id}, ${state.version}, license ${state.license_state}, ${utcText(now)}`;
    const top = [
      entry(head, output.columns, ''),
      ...(sites ? [`${state.summary}`, siteTable(sites, output, view)] : []),
    ];
    const parts = [
      ...(all
        ? memberSections(state)
        : [peerSection(state.members.filter(({ site_id }) => !isBySite || !site_id))]),
      serviceSection(view, isBySite),
    ];
    const sections = [
      problemSection(view),
      ...(state.waiting_hosts
        ? [
            {
              title: "Hosts that wait for 'arctic peers admit'",
              entries: state.waiting_hosts.map(waitingHostText),
              more: 'peers waiting',
            },
          ]
        : []),
      ...waySections(ways, details),
      ...parts.filter(({ entries }) => !isBySite || entries.length > 0),
      ...hostSections(view, all, !isBySite || all),
      ...recent,
    ];
    return layOut(top.join('\n'), sections, context, details);
  }
  const own = isText ? {} : await ownAnswers(client, state, await readActivity());
  await output.either(
    { ...own, story, ...(sites && { sites, ways }), ...(all && { members: memberAnswers(state) }) },
    screen,
  );
  return all && state.members.some(isSilent) ? EXIT.connection : EXIT.success;
};
