/** One site: its networks, gateways, links, access rules, availability and traffic. */

import { roundTripText } from '../../../events/text/uplink-text.ts';
import type { SiteState } from '../../../projections/verdict/site-states.ts';
import type { PairWay } from '../../../projections/verdict/site-ways.ts';
import { inOrder } from '../../../projections/verdict/story-text.ts';
import { lengthText } from '../../audit/html.ts';
import { percentText } from '../../audit/report-opening.ts';
import { namedRuleText } from '../../vocabulary/text/access-text.ts';
import { AccessLog } from '../access-log.tsx';
import type { Member, Network, Past, SiteMap } from '../answers.ts';
import { useClusterState } from '../cluster.ts';
import { counted, figuresText, rateText } from '../format.ts';
import { IncidentList } from '../incident-list.tsx';
import { Badge, Empty, Link, NeedsScope, Pending, Table, Time } from '../parts.tsx';
import { type Loaded, useAnswer, useSession } from '../session.ts';
import { LINE_TONES, linesOf, type SiteLine } from '../sites/lines.ts';
import { ROLES, uplinkTone, uplinkWord } from '../sites/states.ts';
import { SiteLink, StateText } from '../sites/table.tsx';
import { SiteTraffic } from '../sites/traffic.tsx';

const MAX_OUTAGES = 5;
const WORST_FIRST = Object.keys(LINE_TONES);

type Settings = SiteMap['sites'][number];

function Networks({ settings: { networks, local_networks = [] } }: { readonly settings: Settings }) {
  return (
    <section class="card" aria-label="Networks">
      <h2>Networks</h2>
      {networks.length === 0 && <p class="muted">This site has no networks.</p>}
      <ul class="rows">
        {[...networks, ...local_networks].map((cidr, at) => (
          <li key={cidr}>
            <code>{cidr}</code> {at >= networks.length && <span class="muted">local: not carried</span>}
          </li>
        ))}
      </ul>
    </section>
  );
}

function Gateways({
  site,
  settings,
  members,
}: {
  site: SiteState;
  settings: Settings;
  members: readonly Member[];
}) {
  return (
    <section class="card" aria-label="Gateways">
      <h2>Gateways</h2>
      {site.gateways.length === 0 && <p class="muted">This site has no gateway.</p>}
      <ul class="rows">
        {site.gateways.map(({ id, name, is_active, is_up }) => {
          const { address, reason, uplinks = [] } = members.find((one) => one.id === id) ?? {};
          return (
            <li key={id}>
              <p class="heading">
                <Link to={{ page: 'peers', focus: id }}>{name}</Link>
                <code class="muted grow">{address}</code>
                {is_active && <Badge tone="info">active</Badge>}
                <Badge tone={is_up === null ? 'unknown' : is_up ? 'up' : 'down'} />
              </p>
              {is_up === false && <p class="muted">{reason}</p>}
              {uplinks.map((uplink) => (
                <p key={uplink.name} class="heading uplink">
                  <span class="muted grow">
                    {uplink.standby ? 'standby' : 'uplink'} {uplink.name}
                    {uplink.reason && `: ${uplink.reason}`}
                  </span>
                  <Badge tone={uplinkTone(uplink)}>{uplinkWord(uplink)}</Badge>
                </p>
              ))}
            </li>
          );
        })}
      </ul>
      {settings.shared_address && (
        <p class="muted">
          Shared address <code>{settings.shared_address}</code>
        </p>
      )}
    </section>
  );
}

function Links({
  site,
  lines,
  ways,
}: {
  readonly site: SiteState;
  readonly lines: readonly SiteLine[];
  readonly ways: readonly (Pick<PairWay, 'way' | 'text'> & { readonly sites: readonly string[] })[];
}) {
  const own = lines
    .filter(({ ends }) => ends.includes(site))
    .sort((a, b) => WORST_FIRST.indexOf(a.state) - WORST_FIRST.indexOf(b.state));
  return (
    <section class="card" aria-label="Links">
      <h2>Links</h2>
      {own.length === 0 ? (
        <p class="muted">This site has no link.</p>
      ) : (
        <div class="rows">
          <Table columns={['To', 'State', 'RTT', 'Traffic']}>
            {own.map(({ key, ends: [a, b], kind, state, rtt_ms, bits_per_second: rate }) => {
              const far = a === site ? b : a;
              return (
                <tr key={key}>
                  <td>
                    <SiteLink site={far} />{' '}
                    <span class="muted">{kind === 'direct' ? kind : ROLES[far.role]}</span>
                  </td>
                  <td>
                    <Badge tone={LINE_TONES[state]}>{state}</Badge>
                  </td>
                  <td>{rtt_ms !== null && roundTripText(rtt_ms)}</td>
                  <td>{rate > 0 && rateText(rate)}</td>
                </tr>
              );
            })}
          </Table>
          {ways
            .filter(({ way }) => way === 'hub')
            .map(({ sites, text }) => (
              <p key={sites.join()} class="muted">
                {sites.join(' to ')} {text}.
              </p>
            ))}
        </div>
      )}
    </section>
  );
}

function AccessRules({ site }: { readonly site: string }) {
  const { place } = useSession();
  const { data, error, stale } = useAnswer('/v1/timeline/state', { at: place.at, site });
  const rules = data?.site_map?.access_rules;
  return (
    <section class="card" aria-label="Access rules" aria-busy={stale}>
      <h2>Access rules</h2>
      {rules === undefined && <Pending error={error} />}
      {rules?.length === 0 && <p class="muted">No access rule restricts this site.</p>}
      <ul class="rows">
        {rules?.map((rule) => (
          <li key={rule.key}>
            <Badge tone={rule.action === 'allow' ? 'up' : 'down'}>{rule.action}</Badge>{' '}
            {namedRuleText(rule)
              .slice(rule.action.length + 1)
              .replace(' -> ', ' → ')}
            <p class="muted">
              {rule.id !== null && `rule ${rule.id}${rule.reason ? ': ' : ''}`}
              <bdi>{rule.reason}</bdi>
            </p>
          </li>
        ))}
      </ul>
    </section>
  );
}

function Figures({ past, site }: { readonly past: Past; readonly site: string }) {
  const found = past.sites.find(({ id }) => id === site);
  if (past.is_of_one_host)
    return <p class="muted">Only the console of a full member has the records of all sites.</p>;
  if (found === undefined) return <p class="muted">This site had no gateway in this period.</p>;
  const {
    available_ms: available,
    down_ms: down,
    possibly_down_ms: possibly_down,
    unknown_ms: unknown,
    outage_count: outages,
  } = found;
  const all = available + down + possibly_down + unknown;
  if (unknown === all) return <p class="muted">No host has a record of this site in this period.</p>;
  const bounds = new Set([available, all - down].map((ms) => Number(percentText(ms, all))));
  const parts = [
    outages === 0 ? 'no outage' : counted(outages, 'outage'),
    down > 0 && `down for ${lengthText(down)}`,
    possibly_down > 0 && `possibly down for ${lengthText(possibly_down)}`,
    unknown > 0 && `no record of ${lengthText(unknown)}`,
  ];
  return (
    <>
      <p>
        <b class="figure">{[...bounds].join(' to ')} %</b> of {lengthText(all)}
      </p>
      <p class="muted">{parts.filter(Boolean).join(', ')}</p>
      <ul class="rows">
        {found.outages
          .toReversed()
          .slice(0, MAX_OUTAGES)
          .map(({ from, until, cause }) => (
            <li key={from}>
              <Link to={{ page: 'map', at: from }}>
                <Time of={from} />
              </Link>{' '}
              {cause === 'lan' ? 'LAN unreachable' : 'down'} (
              {until ? lengthText(Date.parse(until) - Date.parse(from)) : 'ongoing'})
            </li>
          ))}
      </ul>
    </>
  );
}

function Availability({ past: { data, error, stale }, site }: { past: Loaded<Past>; site: string }) {
  const { api } = useSession();
  return (
    <section class="card" aria-label="Availability" aria-busy={stale}>
      <h2>Availability</h2>
      {!api.may('history.read') ? (
        <NeedsScope scope="history.read" />
      ) : data ? (
        <Figures past={data} site={site} />
      ) : (
        <Pending error={error} />
      )}
    </section>
  );
}

export function SitePage({ network, past }: { readonly network: Network; readonly past: Loaded<Past> }) {
  const { api, place, zone } = useSession();
  const { data: state, error } = useClusterState(true);
  if (!api.may('peers.read')) return <NeedsScope scope="peers.read" />;
  if (state === undefined) return <Pending error={error} />;
  const { sites = [], ways = [], members, story } = state;
  const map = network.site_map;
  const site = sites.find(({ id }) => id === place.focus);
  const settings = map?.sites.find(({ id }) => id === place.focus);
  const back = <Link to={{ page: 'map', focus: undefined }}>All sites</Link>;
  if (site === undefined || settings === undefined)
    return (
      <Empty>
        There is no such site{place.at && ' at that time'}. {back}
      </Empty>
    );
  const hub = sites.find(({ role }) => role === 'hub')?.gateways.filter(({ is_up }) => is_up !== false) ?? [];
  const isOwn = (id: string): boolean => site.gateways.some((one) => one.id === id);
  // A warning that many hosts share belongs on the page Health.
  const incidents = (story?.incidents ?? []).filter(
    ({ site_ids, severity }) =>
      severity !== 'info' && site_ids.some(isOwn) && (severity === 'critical' || site_ids.every(isOwn)),
  );
  return (
    <div class="stack site-page">
      <div class="heading">
        <h2>{site.name}</h2>
        {ROLES[site.role] && <Badge tone="info">{ROLES[site.role]}</Badge>}
        <StateText site={site} day={network.time} />
        <span class="muted grow">{[site.path, figuresText(site)].filter(Boolean).join(' · ')}</span>
        {place.at && <Badge tone="past">{zone.text(network.time)}</Badge>}
        <Link to={{ page: 'history', site: site.id }}>History</Link>
        {back}
      </div>
      <IncidentList problems={inOrder(incidents)} day={network.time} />
      <div class="parts">
        <Networks settings={settings} />
        <Gateways {...{ site, settings, members }} />
        <Links
          site={site}
          lines={linesOf(sites, map?.layout.links, ways)}
          ways={ways.filter(({ site_ids }) => site_ids.includes(site.id))}
        />
        <AccessRules site={site.id} />
        {site.gateways.map(({ id, name }) => (
          <AccessLog key={id} host={id} name={name} />
        ))}
        <Availability past={past} site={site.id} />
        <SiteTraffic
          site={site}
          witness={site.role === 'hub' ? undefined : (hub.find((one) => one.is_active) ?? hub[0])?.id}
          time={network.time}
        />
      </div>
    </div>
  );
}
