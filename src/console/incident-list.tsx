/** The incidents of the cluster: the worst one as a sentence on the map, and all of them on the page Health. */
import type { ClusterIncident } from '../../projections/verdict/story.ts';
import { fateLines, headlineOf, listText, namedServices } from '../../projections/verdict/story-text.ts';
import type { State } from './answers.ts';
import { Badge, Link } from './parts.tsx';
import { Remedy } from './remedy.tsx';
import { useSession } from './session.ts';

const MAX_NAMES = 8;

type Problems = readonly (ClusterIncident & Partial<Pick<State['problems'][number], 'fix'>>)[];

const told = (one: ClusterIncident) => ({ ...one, services: namedServices(one.cause, one.services) });

/** `day`: a time whose date goes without saying. */
function Headline({ incident, day }: { readonly incident: ClusterIncident; readonly day: string }) {
  const { zone } = useSession();
  return (
    <>{headlineOf(told(incident), (time) => zone.text(time).replace(zone.text(day).slice(0, 11), ''))}</>
  );
}

/** The map shows traffic and links, so it leaves out the warnings about a host's settings. */
export function MapSentence({ problems, day }: { readonly problems: Problems; readonly day: string }) {
  const [worst, ...others] = problems.filter(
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
  problems,
  missing = [],
  day,
}: {
  problems: Problems;
  missing?: State['missing'];
  day: string;
}) {
  const silent = Map.groupBy(
    missing.filter(({ explained }) => !explained),
    ({ error }) => error,
  );
  return (
    <>
      {[...silent].map(([error, all]) => (
        <p key={error} class="muted">
          No report from{' '}
          {listText(
            all.map(({ host }) => host),
            MAX_NAMES,
          )}
          : {error}.
        </p>
      ))}
      <ul class="stack">
        {problems.map((incident) => (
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
            {incident.fix && <Remedy condition={incident.fix} hosts={incident.fix.hosts} />}
          </li>
        ))}
      </ul>
    </>
  );
}
