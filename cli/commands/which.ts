import { hostCidr } from '../../projections/desired/local-networks.ts';
import { seenInstead, seenText } from '../../projections/sites/real-addresses.ts';
import { throughHubs } from '../../projections/verdict/hubs.ts';
import { siteServiceIds } from '../../projections/verdict/roster.ts';
import { faultOfPeriod, withFaults, withoutLocal } from '../../projections/verdict/verdict.ts';
import { verdictText } from '../../projections/verdict/words.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { choiceSuffix, isExcepted } from '../../src/vocabulary/net/route-choice.ts';
import { isPosition } from '../../src/vocabulary/time/moment.ts';
import { FATES, gravest, isPartial, lapseText } from '../../src/vocabulary/time/period.ts';
import type { Answer } from '../answers.ts';
import type { Client, Query } from '../client/client.ts';
import { connectedSites } from '../client/site-support.ts';
import type { Run } from '../command.ts';
import { Failure } from '../failure.ts';
import { periodsAtExits } from '../members/exit-periods.ts';
import { type AtHubs, askHubs, NO_HUBS, NOW } from '../members/hubs.ts';
import { SILENT_THROUGH_MS } from '../members/members.ts';
import { problemsIn } from '../members/problems.ts';
import { followChain, type Hop } from '../members/which-chain.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import { checkPositions, momentLabel, readWholeMoment } from '../parse/moment.ts';
import { decisionLines } from '../text/access-lines.ts';
import { verdictLine } from '../text/service-status.ts';
import { entry, lateSection, lifeLine, pathText, periodSpan } from '../text/story.ts';
import { flowHistory } from './which-since.ts';

type Which = Answer<'GET /v1/which'>;
type Sites = Answer<'GET /v1/sites'>;

const REASONS = {
  outranked: 'lower precedence',
  other_source: 'only for that source; query with --from',
  other_host: 'starts on another host; query it with --peer',
  local: "excludes this host's own networks",
  other_traffic: 'only for that traffic; query with --protocol and --port',
  excepted: 'lists this address as an exception',
} as const;

const isDirect = ({ flow }: Which['now']): boolean => flow?.way?.way === 'direct';

/** The transport and the round trip of the service are those of its way to the hub. */
function directText({ at, verdict, now }: Which): string | undefined {
  const rtt = now.flow?.way?.rtt_ms;
  const carried = `encrypted on a direct path${rtt == null ? '' : `, round trip ${Math.round(10 * rtt) / 10} ms`}`;
  // With `at`, the verdict is that of the past.
  return isDirect(now) ? (at === null ? verdictText(verdict, carried) : carried) : undefined;
}

/** The reason for the hub, unless the configuration leaves the pair no choice. */
const wayLines = ({ flow }: Which['now'], isAlways = false): readonly string[] =>
  flow?.way &&
  flow.outcome === 'allowed' &&
  (isAlways || (flow.way.way === 'hub' && flow.way.reason !== 'off'))
    ? [`Traffic to site ${flow.to_site} ${flow.way.text}`]
    : [];

/** The present result, unless the verdict of the entry's service says it better. */
function settledText({ host, now: { flow, access }, service, verdict }: Which): string | undefined {
  if (flow === undefined || (service === null && !access?.denied)) return undefined;
  if (
    flow.outcome === 'denied' ||
    (flow.outcome === 'down' && (flow.entry !== host || verdict.traffic === 'carried'))
  )
    return flow.text;
  return flow.entry === host ? undefined : `${flow.text}. Only ${flow.entry} knows the state of its path`;
}

function describe(
  answer: Which,
  time: number,
  isLive: boolean,
  columns: number | undefined,
  chain: readonly Hop[],
  hubs: { readonly past: AtHubs; readonly now: AtHubs },
): string {
  const { address, from, protocol, port, at, past, late, period, verdict, now, service, local } = answer;
  const { route, others, other_count, access, flow } = past ?? now;
  const host = flow?.entry ?? answer.host;
  const reasonOf = ({ reason, dest_cidr }: (typeof others)[number]) =>
    reason === 'excepted' && isExcepted({ dest_cidr }, `${address}/${address.includes(':') ? 128 : 32}`)
      ? 'too wide for a link-local address'
      : REASONS[reason];
  const heading = (text: string) => entry(text, columns, '');
  const traffic = `${address}${choiceSuffix({ protocol, ports: port?.toString() })}${from === null ? '' : ` from ${from}`} on ${host}${at === null ? '' : ` at ${momentLabel(at)}`}`;
  // The agent cannot know the client's routes.
  const condition = from === null ? '' : `if its packets reach ${host}, `;
  const fallback =
    now.route?.fallback_peers?.[service?.fallback_peer_ids?.indexOf(service.carried_by?.peer_id ?? '') ?? -1];
  const stopped = at === null && verdict.cause !== 'no_route' ? verdict.text : undefined;
  const isDenied = verdict.cause === 'no_route' && verdict.traffic === 'refused';
  const way =
    now.route === null || service === null
      ? `not through Arctic; ${stopped ?? local ?? "the host's own routing applies"}`
      : isDirect(now)
        ? `${condition}${directText(answer)} (service ${now.route.service})`
        : `${condition}${verdictLine(throughHubs(withoutLocal(service.verdict), service.id, hubs.now), service, protocol)} (service ${now.route.service} to ${fallback ?? now.route.target_peer})`;
  const { text } = verdict;
  const passed = hubs.past.transits.map(
    ({ hub, onward_service }) => `, through the hub ${hub} (service ${onward_service})`,
  );
  const then = period
    ? `${text}; from ${periodSpan(period, time)}`
    : verdict.cause
      ? text
      : `${condition}${text}${passed.join('')}`;
  return [
    heading(`${traffic}: ${route === null ? 'no route' : `${pathText(route)}, priority ${route.priority}`}`),
    ...(route?.events ?? []).map((event) => entry(lifeLine(event), columns)),
    ...(others.length === 0 ? [] : ['Other routes to this address:']),
    ...others.map((other) => entry(`${pathText(other)} (${reasonOf(other)})`, columns)),
    ...(other_count > others.length ? [`  ... and ${other_count - others.length} more`] : []),
    ...decisionLines(access, columns),
    ...wayLines(past ?? now, true).map(heading),
    ...((past?.route && period !== undefined) ||
    period ||
    ((isDenied || verdict.cause === 'local_network') && at !== null)
      ? [heading(`Then: ${then}`)]
      : []),
    ...lateSection(
      late,
      `This is the state of ${host} at that time. If changes are dated by when they were made, the result differs in:`,
      columns,
    ),
    ...(isLive ? [heading(`Now: ${settledText(answer) ?? way}`)] : []),
    ...chain.map(({ hub, way, text }) => {
      // A limited member may ask a hub only about the traffic of its own services.
      const onward = way === 'unknown' && hubs.now.transits.find((one) => one.hub === hub);
      return heading(
        `${at === null ? 'Then' : 'Now'} at ${hub}: ${onward ? `decrypted, and passed to its service ${onward.onward_service}` : text}`,
      );
    }),
    '',
  ].join('\n');
}

/** The verdict is that of the end of a minute or day. These periods of the service had ended by then. */
async function earlierPeriods(client: Client, since: string | undefined, { at, past, verdict }: Which) {
  if (
    since === undefined ||
    at === null ||
    !past?.route ||
    !verdict ||
    !(Date.parse(at) - Date.parse(since) > 1_000)
  )
    return [];
  const { periods } = await problemsIn(client, client, since, at);
  return periods.filter(
    ({ service_id, until }) => service_id === past.route?.service_id && until !== null && until <= at,
  );
}

/** The way between sites in one or two lines. Undefined for any other traffic, and for the past. */
function describeSites(
  { sites }: Sites,
  answer: Which,
  chain: readonly Hop[],
  hubs: AtHubs,
  columns: number | undefined,
): string | undefined {
  const { host, address, from, protocol, port, at, now, service } = answer;
  if (at !== null || service === null || !siteServiceIds({ sites }).has(service.id)) return undefined;
  const siteOf = (peer: string | undefined) =>
    sites.find(({ gateway_ids }) => gateway_ids.some((id) => id === peer));
  const cidr = now.route?.dest_cidr ?? '';
  const far = sites.find(({ networks }) => networks.includes(cidr));
  if (far === undefined) return undefined;
  const verdict = isDirect(now)
    ? answer.verdict
    : throughHubs(withoutLocal(service.verdict), service.id, hubs);
  const exit = siteOf(verdict.exits?.tcp);
  const path = exit === undefined ? '' : exit === far ? ', direct' : `, through ${exit.name}`;
  const isDown = verdict.faults.some(
    ({ cause, protocols, hub }) =>
      cause === 'exit_down' && protocols === 'all' && (hub || siteOf(service.target_peer_id) === far),
  );
  const way = isDown
    ? `${FATES[verdict.faults[0]?.traffic ?? 'refused']}: site ${far.name} cannot be reached`
    : (directText(answer) ?? verdictLine(verdict, service, protocol));
  const settled = settledText(answer);
  const traffic = `${address}${choiceSuffix({ protocol, ports: port?.toString() })}${from === null ? '' : ` from ${from}`}`;
  const heading = (text: string) => entry(text, columns, '');
  return [
    heading(
      `${traffic}: ${now.flow?.from_site === null && settled ? '' : `site ${siteOf(service.source_peer_id)?.name ?? host} `}to site ${far.name} (${cidr})${settled || isDown ? '' : path}`,
    ),
    ...decisionLines(now.access, columns),
    heading(`Now: ${settled ?? `${from === null ? '' : `if its packets reach ${host}, `}${way}`}`),
    ...(isDown ? [] : wayLines(now, settled !== undefined)).map(heading),
    ...chain
      .filter(({ way }) => !isDown && !['carried', 'delivered', 'unknown'].includes(way))
      .map(({ hub, text }) => heading(`Then at ${hub}: ${text}`)),
    '',
  ].join('\n');
}

/** Only the gateway of the client's site knows its own networks and paths. If it is silent, the first answer stands. */
async function askEntry(asked: Client, query: Query & { readonly at: string | undefined }) {
  const first = await asked.get('/v1/which', { query });
  const { flow } = first.past ?? first.now;
  if (!flow || flow.entry === first.host || flow.outcome === 'down' || isPosition(query.at ?? ''))
    return { client: asked, own: first };
  try {
    const client = asked.member(flow.entry_id, SILENT_THROUGH_MS);
    return { client, own: await client.get('/v1/which', { query }) };
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return { client: asked, own: first };
  }
}

export const which: Run = async (context, input) => {
  if (input.text('since') !== undefined || input.text('until') !== undefined)
    return flowHistory(context, input);
  const typed = input.text('at');
  const [since, at] = typed === undefined ? [] : readWholeMoment(context, typed, 'at');
  await checkPositions(context, at);
  const query = {
    address: input.arg(0),
    from: input.text('from'),
    protocol: input.text('protocol'),
    port: input.number('port'),
    at,
  };
  const { client, own } = await askEntry(await context.hostClient(), query);
  const isLive = input.text('db') === undefined;
  const far =
    client.reachesMembers &&
    (own.verdict ? own.verdict.exits !== null : own.period === null || (own.period && isPartial(own.period)))
      ? await periodsAtExits(client, own, client.forwardedTo !== undefined)
      : undefined;
  const { at: _at, ...traffic } = query;
  const hubsIn = (range: { since: string; until: string }, service_id: string | undefined) =>
    service_id === undefined ? NO_HUBS : askHubs(client, client, { ...traffic, ...range, service_id });
  const [past, now] = await Promise.all([
    own.at !== null && own.verdict.exits && !isDirect(own.past ?? own.now)
      ? hubsIn({ since: own.at, until: own.at }, own.past?.route?.service_id)
      : NO_HUBS,
    own.service?.verdict.exits && own.now.flow?.outcome !== 'denied' && !isDirect(own.now)
      ? hubsIn(NOW, own.service.id)
      : NO_HUBS,
  ]);
  const counted = far?.periods ?? [];
  const period =
    own.at === null ? undefined : gravest([...(own.period ? [own.period] : []), ...counted, ...past.periods]);
  const verdict =
    own.verdict &&
    throughHubs(
      withFaults(own.verdict, counted.map(faultOfPeriod)),
      (own.past ?? own.now).route?.service_id ?? '',
      own.at === null ? now : past,
    );
  const answer = { ...own, ...(period && { period }), ...(verdict && { verdict }) };
  const chain = await followChain(client, { ...query, at: undefined }, answer);
  const isBySite = isLive && at === undefined && context.output.format === 'table' && !input.flag('details');
  // The services between sites keep the clients' addresses, unless an operator has changed that.
  const sites = isBySite && own.service?.keep_source ? await connectedSites(client) : undefined;
  await context.output.either(
    { ...answer, chain },
    () =>
      (sites && describeSites(sites, answer, chain, now, context.output.columns)) ??
      describe(answer, context.clock.now(), isLive, context.output.columns, chain, { past, now }),
  );
  const { flow } = own.past ?? own.now;
  if (flow?.outcome === 'unrouted' && own.from !== null && flow.from_site === null && flow.to_site !== null) {
    const seen = seenInstead((await connectedSites(client))?.sites ?? [], hostCidr(own.from));
    context.terminal.note(
      printable(
        seen.length > 0
          ? `Note: ${own.from} is mapped, and no site sees that address. Ask with --from ${seenText(seen)}.`
          : `Note: ${own.from} is in no site. If it sends from another site, ${flow.to_site} refuses it.`,
      ),
    );
  }
  const earlier = await earlierPeriods(client, since, own);
  const first = gravest(earlier);
  if (first)
    context.terminal.note(
      printable(
        `Note: earlier in that period, the state was ${lapseText(first)}. This lasted from ` +
          `${periodSpan(first, context.clock.now())}. To list all incidents, run 'arctic history ` +
          `${first.service_id} --at WHEN'.`,
      ),
    );
  if (far?.askElsewhere !== undefined)
    context.terminal.note(
      printable(
        `Note: this host cannot see whether the exit dropped the traffic. To find out, run this command on a full member with --peer ${shellWord(far.askElsewhere)}.`,
      ),
    );
  for (const name of far?.unknown ?? [])
    context.terminal.note(
      printable(
        `Note: this result has no information from the exit ${name}, because this host cannot query it.`,
      ),
    );
  return EXIT.success;
};
