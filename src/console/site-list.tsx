/** The sites that are ill, so that nobody has to search the map, and the details of the selected site. */
import type { Network, Observations, Site } from './answers.ts';
import { counted, memberNoun } from './format.ts';
import { Badge, Link } from './parts.tsx';
import { rankOf } from './service-states.ts';
import { siteStateOf, uplinkTone, uplinkWord } from './site-states.ts';

/** Further sites get only their names: a host that is cut off sees all others down. */
const MAX_ROWS = 4;

export function IllSites({
  network,
  observations,
}: {
  readonly network: Network;
  readonly observations: Observations;
}) {
  const ill = network.sites
    .map((site) => ({ ...site, ...siteStateOf(site, observations) }))
    .filter(({ state }) => state === 'down' || state === 'degraded')
    .sort((a, b) => rankOf(a.state) - rankOf(b.state) || a.place - b.place);
  if (ill.length === 0) return null;
  const linkTo = ({ id, name }: Site) => (
    <Link key={id} to={{ focus: id, route: undefined }}>
      {name}
    </Link>
  );
  return (
    <section class="card ill-sites" aria-label="Sites with problems">
      <h2>
        {ill.length} of {counted(network.sites.length, memberNoun(network))}{' '}
        {ill.length === 1 ? 'has a problem' : 'have problems'}
      </h2>
      <ul>
        {ill.slice(0, MAX_ROWS).map((site) => (
          <li key={site.id}>
            <Badge tone={site.state} />
            <span>
              {linkTo(site)}: {site.text}
            </span>
          </li>
        ))}
      </ul>
      <p class="others">{ill.slice(MAX_ROWS).map(linkTo)}</p>
    </section>
  );
}

export function SiteDetails({
  site,
  observations,
}: {
  readonly site: Site;
  readonly observations: Observations;
}) {
  const { state, uplinks, text } = siteStateOf(site, observations);
  return (
    <ul class="site-details">
      <li>
        <Badge tone={state} /> <span>{text || site.address}</span>
      </li>
      {uplinks.map((uplink) => (
        <li key={uplink.name}>
          <Badge tone={uplinkTone(uplink)}>{uplinkWord(uplink)}</Badge>
          <div>
            <b>{uplink.name}</b> {uplink.standby && '(standby) '}
            <p class="muted">{uplink.reason}</p>
          </div>
        </li>
      ))}
    </ul>
  );
}
