/** The conditions that agents up to 1.10 have recorded have only the name of their subject. */
import type { About } from '../../src/vocabulary/about.ts';
import type { RosterIndex } from './roster.ts';
import type { Account } from './story.ts';

/** The code tells the kind. An uplink is `DEVICE` on its own host, and `DEVICE of peer NAME` on others. */
export function olderAbout(
  { code, subject, since }: Account['conditions'][number],
  host: string,
  roster: RosterIndex,
): About | null {
  const [, uplink, owner] =
    (code.startsWith('uplink-') && /^(\S+)(?: of peer (.+))?$/s.exec(subject ?? '')) || [];
  const kind = /^(service|traffic|tunnel|site)-/.test(code) ? 'service' : 'peer';
  const name = (uplink ? owner : subject) ?? '';
  const id = roster.idOf(kind, name, { from: since ?? null }) ?? (uplink && (owner ?? host));
  return id ? { kind, id, name, ...(uplink && { uplink }) } : null;
}
