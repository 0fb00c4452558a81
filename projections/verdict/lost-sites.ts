/** Finds the conditions of one host that only repeat that a site is down. Pure. */
import { evidenceOf } from './evidence.ts';
import { lostPeersIn } from './incidents.ts';
import { indexRoster, type Roster } from './roster.ts';
import type { Account } from './story.ts';

type Finding = Omit<Account['conditions'][number], 'subject'> & { readonly subject?: string };

/**
 * Adds the unreachable peer that explains each finding. `isOfLostSite`: that peer is a gateway, and the finding concerns only the
 * gateway or a service between sites, which sends no plaintext.
 */
export function traceFindings<One extends Finding>(findings: readonly One[], roster: Roster) {
  const conditions = findings.map((one) => ({ ...one, subject: one.subject ?? null }));
  const [lost, index] = [lostPeersIn(evidenceOf(roster, [['', { conditions }]])), indexRoster(roster)];
  return findings.map((one, at) => {
    const { code, about } = one;
    const isOfSite =
      about?.kind !== 'service' || (index.isSiteService(about.id) && code !== 'service-direct');
    return { ...one, lostPeer: lost[at], isOfLostSite: isOfSite && index.siteOf(lost[at]) !== undefined };
  });
}
