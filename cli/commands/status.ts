import type { Static } from 'typebox';
import { storyOf } from '../../projections/verdict/merge.ts';
import { indexRoster, rosterOf } from '../../projections/verdict/roster.ts';
import { siteStates } from '../../projections/verdict/site-states.ts';
import { withJoinedOutages } from '../../projections/verdict/site-text.ts';
import type { Incident } from '../../projections/verdict/story.ts';
import type { StatusOfAll } from '../../src/api/schemas/members.ts';
import type { Status } from '../../src/api/schemas/questions.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isPosition, utcText } from '../../src/vocabulary/time/moment.ts';
import type { BriefService, Immutable } from '../answers.ts';
import { connectedSites } from '../client/site-support.ts';
import type { Run } from '../command.ts';
import { Refusal, usageFailure } from '../failure.ts';
import type { Checked } from '../members/entry-states.ts';
import { readBound } from '../parse/filters.ts';
import { askHosts, checkedServices, evidenceIn, listed, problemsOf, type Report } from '../status/reports.ts';
import { layOut } from '../status/screen.ts';
import {
  changeSection,
  commandSection,
  driftSection,
  hostSection,
  noteSections,
  outageSections,
  pathSections,
  peerSection,
  problemSection,
  refused,
  serviceSection,
  versionSection,
} from '../status/sections.ts';
import { siteTable } from '../text/sites.ts';
import { entry } from '../text/story.ts';
import { statusAt } from './status-at.ts';

const atEntry = ({ entry: { state }, ...service }: Checked<BriefService>) => ({
  ...service,
  verdict: state ? service.verdict : undefined,
  carried_by: state?.carried_by,
});

const asJson = (report: Report, incidents: readonly Incident[]): Immutable<Static<typeof Status>> => ({
  cluster: report.cluster,
  services: report.services instanceof Refusal ? null : report.services,
  activity: report.activity instanceof Refusal ? null : report.activity,
  incidents,
});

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
  const list = await connectedSites(client);
  const { own, hosts } = await askHosts(client, list, since, all);
  const { cluster, services, activity } = own;
  const roster = rosterOf(listed(services), cluster.peers, list);
  const story = storyOf(evidenceIn(roster, hosts));
  const checked = checkedServices(own, hosts);
  const sites =
    list &&
    siteStates({ ...list, peers: cluster.peers, services: checked.map(atEntry), incidents: story.incidents });
  /** The hosts whose paths and notes are shown. */
  const shown = hosts.filter(({ is_local }) => all || is_local);
  const answers: Immutable<Static<typeof StatusOfAll>['members']> = shown.map((one) => ({
    ...one,
    answer: one.answer && asJson(one.answer, problemsOf(roster, one)),
  }));

  const { output, clock } = context;
  const now = clock.now();
  const isWhole = details || since !== undefined;
  /** The peers and the services that make up the sites appear only on request. */
  const isBySite = sites !== undefined && !details;
  const { siteOf, isSiteService } = indexRoster(roster);
  const view = { story: isBySite ? withJoinedOutages(story, sites) : story, details, now };
  const commands =
    isBySite && output.format === 'table' && !(activity instanceof Refusal)
      ? await commandSection(client, activity, now, isWhole)
      : undefined;
  function screen(): string {
    const host = cluster.peers.find(({ is_local }) => is_local);
    const head = `${host ? `${host.name} (${host.address})` : cluster.peer_id}, ${cluster.version}, license ${cluster.license_state}, ${utcText(now)}`;
    const top = [entry(head, output.columns, ''), ...(sites ? [siteTable(sites, output, view)] : [])];
    const parts = [
      ...(all
        ? [hostSection(roster, hosts), versionSection(cluster, hosts)]
        : [peerSection(cluster.peers.filter(({ id }) => !isBySite || !siteOf(id)))]),
      services instanceof Refusal
        ? refused('Services', services)
        : serviceSection(
            checked.filter(({ id }) => !isBySite || !isSiteService(id)),
            cluster,
            hosts,
            view,
          ),
    ];
    // A site that gave no answer is among the problems.
    const heard = hosts.filter(({ answer }) => !isBySite || answer !== null);
    const sections = [
      problemSection(view),
      ...parts.filter(({ entries }) => !isBySite || entries.length > 0),
      ...noteSections(shown),
      ...(isBySite && !all ? [] : pathSections(shown, details)),
      ...outageSections(shown),
      ...(activity instanceof Refusal
        ? [refused('Changes and drift', activity)]
        : [commands ?? changeSection(activity, now, isWhole), driftSection(activity, heard, now)]),
    ];
    return layOut(top.join('\n'), sections, context, details);
  }
  await output.either(
    { ...answers[0]?.answer, story, ...(sites && { sites }), ...(all && { members: answers }) },
    screen,
  );
  return !all || story.missing.length === 0 ? EXIT.success : EXIT.connection;
};
