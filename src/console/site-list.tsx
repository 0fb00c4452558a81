/** The hosts that are ill, so that nobody has to search the map, and the details of the selected host. */
import type { Member } from './answers.ts';
import { counted } from './format.ts';
import { Badge, Link } from './parts.tsx';
import { rankOf } from './service-states.ts';
import { uplinkTone, uplinkWord } from './sites/states.ts';

/** Further sites get only their names: a host that is cut off sees all others down. */
const MAX_ROWS = 4;

export function IllHosts({ members }: { readonly members: readonly Member[] }) {
  const ill = members
    .filter(({ state }) => state === 'down' || state === 'degraded')
    .sort((a, b) => rankOf(a.state) - rankOf(b.state));
  if (ill.length === 0) return null;
  const linkTo = ({ id, name }: Member) => (
    <Link key={id} to={{ focus: id, route: undefined }}>
      {name}
    </Link>
  );
  return (
    <section class="card ill-sites" aria-label="Peers with problems">
      <h2>
        {ill.length} of {counted(members.length, 'peer')}{' '}
        {ill.length === 1 ? 'has a problem' : 'have problems'}
      </h2>
      <ul>
        {ill.slice(0, MAX_ROWS).map((site) => (
          <li key={site.id}>
            <Badge tone={site.state} />
            <span>
              {linkTo(site)}: {site.reason}
            </span>
          </li>
        ))}
      </ul>
      <p class="others">{ill.slice(MAX_ROWS).map(linkTo)}</p>
    </section>
  );
}

export function HostDetails({ member: { state, uplinks, reason, address } }: { readonly member: Member }) {
  return (
    <ul class="site-details">
      <li>
        <Badge tone={state} /> <span>{reason ?? address}</span>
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
