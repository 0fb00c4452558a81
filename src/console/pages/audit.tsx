import { EventList } from '../event-list.tsx';

export const AuditPage = () => (
  <div class="stack">
    <EventList title="Events" />
  </div>
);
