/** The incidents of the cluster: the worst one as a sentence on the map, and all of them on the page Health. */
import type { ComponentChildren } from 'preact';
import type { ClusterIncident, Story } from '../../projections/verdict/story.ts';
import { fateLines, headlineOf, inOrder, namedServices } from '../../projections/verdict/story-text.ts';
import { Badge, Link } from './parts.tsx';
import { useSession } from './session.ts';

const MAX_NAMES = 8;

export const problemsOf = ({ incidents }: Story): readonly ClusterIncident[] =>
  inOrder(incidents.filter(({ severity }) => severity !== 'info'));

const told = (one: ClusterIncident) => ({ ...one, services: namedServices(one.cause, one.services) });

/** `day`: a time whose date goes without saying. */
function Headline({ incident, day }: { readonly incident: ClusterIncident; readonly day: string }) {
  const { zone } = useSession();
  return (
    <>{headlineOf(told(incident), (time) => zone.text(time).replace(zone.text(day).slice(0, 11), ''))}</>
  );
}

/** The map shows traffic and links, so it leaves out the warnings about a host's settings. */
export function MapSentence({ story, day }: { readonly story: Story; readonly day: string }) {
  const [worst, ...others] = problemsOf(story).filter(
    ({ severity, services, cause }) =>
      severity === 'critical' || services.length > 0 || cause.startsWith('uplink-'),
  );
  if (worst === undefined) return null;
  return (
    <p class="story" role="status" data-tone={worst.severity}>
      <span>
        <Headline incident={worst} day={day} />
      </span>
      <Link to={{ page: 'health' }}>{others.length === 0 ? 'Details' : `${others.length} more`}</Link>
    </p>
  );
}

export function IncidentList({
  story,
  day,
  remedyOf,
}: {
  readonly story: Story;
  readonly day: string;
  readonly remedyOf?: (incident: ClusterIncident) => ComponentChildren;
}) {
  const silent = story.missing.filter(({ explained }) => !explained).map(({ host }) => host);
  return (
    <>
      {silent.length > 0 && <p class="muted">No response from {silent.join(', ')}.</p>}
      <ul class="stack">
        {problemsOf(story).map((incident) => (
          <li key={incident.text} class="card finding incident">
            <div class="heading">
              <Badge tone={incident.severity} />
              <h3 class="grow">
                <Headline incident={incident} day={day} />
              </h3>
            </div>
            {fateLines(told(incident), MAX_NAMES).map((line) => (
              <p key={line}>{line}</p>
            ))}
            {remedyOf?.(incident)}
          </li>
        ))}
      </ul>
    </>
  );
}
