import { useState } from 'preact/hooks';
import { messageOf } from '../api.ts';
import { EventList } from '../event-list.tsx';
import { Copyable, Problem } from '../parts.tsx';
import { useSession } from '../session.ts';

function Report() {
  const { api, place } = useSession();
  const [state, setState] = useState<{ running?: boolean; error?: string }>({});
  const download = () => {
    if (state.running) return;
    setState({ running: true });
    api
      .download('/v1/history/report', { since: place.from, until: place.at }, place, 'arctic-report.html')
      .then(
        () => setState({}),
        (error) => setState({ error: messageOf(error) }),
      );
  };
  return (
    <section class="card finding">
      <div class="heading">
        <h2>The audit report</h2>
        <span class="muted grow" role="status">
          {state.running ? 'Writing…' : place.from ? 'between the marks' : place.at && 'up to the mark'}
        </span>
        <button type="button" onClick={download}>
          Download report
        </button>
      </div>
      <Problem error={state.error} />
      <p class="muted">
        The download is not signed. An auditor needs the bundle, which also has every member's signed record.
      </p>
      <Copyable label="On a full member" text="arctic audit export --all --file audit.tar.gz" />
    </section>
  );
}

export const AuditPage = () => (
  <div class="stack">
    <EventList title="Events" />
    <Report />
  </div>
);
