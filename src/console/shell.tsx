/** The frame around the pages: navigation above, the timeline below. */

import { useEffect } from 'preact/hooks';
import type { Api } from './api.ts';
import { useClusterPast } from './cluster.ts';
import { placeName } from './format.ts';
import { AuditPage } from './pages/audit.tsx';
import { ChangesPage } from './pages/changes.tsx';
import { DriftPage } from './pages/drift.tsx';
import { HealthPage } from './pages/health.tsx';
import { HistoryPage } from './pages/history.tsx';
import { MapPage } from './pages/map.tsx';
import { SitePage } from './pages/site.tsx';
import { TrafficPage } from './pages/traffic.tsx';
import { WhichPage } from './pages/which.tsx';
import { Link, Problem } from './parts.tsx';
import { hrefOf, usePlace } from './place.ts';
import { SessionContext, useAnswer, usePulse, useSession } from './session.ts';
import { Timeline } from './timeline.tsx';
import { zoneOf } from './zone.ts';

const PAGES = [
  { page: 'map', title: 'Map', View: MapPage },
  { page: 'history', title: 'History', View: HistoryPage },
  { page: 'changes', title: 'Changes', View: ChangesPage },
  { page: 'traffic', title: 'Traffic', View: TrafficPage },
  { page: 'which', title: 'Which', View: WhichPage },
  { page: 'drift', title: 'Drift', View: DriftPage },
  { page: 'audit', title: 'Audit', View: AuditPage },
  { page: 'health', title: 'Health', View: HealthPage },
] as const;

export function Shell({ api, onSignOut }: { readonly api: Api; readonly onSignOut: () => void }) {
  const [place, go] = usePlace();
  const pulse = usePulse(api, place.host);
  return (
    <SessionContext.Provider value={{ api, place, go, pulse, zone: zoneOf(place.zone) }}>
      {(pulse.peerId ?? pulse.error) && <Frame onSignOut={onSignOut} />}
    </SessionContext.Provider>
  );
}

function Frame({ onSignOut }: { readonly onSignOut: () => void }) {
  const { place, go, pulse } = useSession();
  const { at, focus, route } = place;
  const {
    data: network,
    error,
    stale,
  } = useAnswer('/v1/timeline/state', { at, ...(focus?.startsWith('svc_') && { service: focus, route }) });
  const past = useClusterPast();
  const current = PAGES.find(({ page }) => page === place.page) ?? PAGES[0];
  useEffect(() => {
    document.title = `${current.title} · Arctic`;
  }, [current]);
  // Positions belong to one log, so another host is asked for the same time.
  const switchHost = (host: string) => go({ host, at: at && network?.time, from: undefined });
  return (
    <div class={at ? 'shell past' : 'shell'}>
      <header>
        <span class="brand">
          <img src="console/icon.svg" alt="" /> Arctic
        </span>
        <nav aria-label="Pages">
          {PAGES.map(({ page, title }) => (
            <a
              key={page}
              href={hrefOf(place, { page, search: undefined, kind: undefined })}
              aria-current={page === current.page ? 'page' : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
        {network?.sites.some(({ id }) => id === pulse.peerId) && (
          <label>
            Seen from
            <select
              value={place.host ?? pulse.peerId}
              onChange={(event) => switchHost(event.currentTarget.value)}
            >
              {network.sites.map((member) => (
                <option key={member.id} value={member.id}>
                  {placeName(network, member)}
                </option>
              ))}
            </select>
          </label>
        )}
        <button type="button" onClick={onSignOut}>
          Sign out
        </button>
      </header>
      <Timeline network={network} stale={stale} past={past.data} />
      <main aria-busy={stale}>
        <h1 class="unseen">{current.title}</h1>
        {pulse.error && (
          <p class="problem" role="alert">
            {pulse.error} The view may be out of date. Reconnecting…{' '}
            {place.host && (
              <Link to={{ host: undefined, at: undefined, from: undefined }}>Return to this agent</Link>
            )}
          </p>
        )}
        <Problem error={error} />
        {current.page === 'health' ? (
          <HealthPage network={network} />
        ) : current.page === 'history' ? (
          <HistoryPage past={past} />
        ) : place.page === 'site' ? (
          network && <SitePage network={network} past={past} />
        ) : (
          network && <current.View network={network} past={past} />
        )}
      </main>
    </div>
  );
}
