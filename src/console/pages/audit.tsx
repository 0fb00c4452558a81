import { EventList } from '../event-list.tsx';
import { Copyable } from '../parts.tsx';

export const AuditPage = () => (
  <div class="stack">
    <EventList title="Events" />
    <section class="card finding">
      <h2>The report for an auditor</h2>
      <p class="muted">The signed bundle has every member's record, and the page report.html.</p>
      <Copyable label="On a full member" text="arctic audit export --all --file audit.tar.gz" />
    </section>
  </div>
);
