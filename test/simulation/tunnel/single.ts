/** One end of a tunnel without uplinks, tick by tick. Its judge is real; the threads, the line and the peer are a model. */
import { PeerPaths } from '../../../src/engines/iptun/peer-paths.ts';
import type { Role } from '../../../src/engines/iptun/peer-phase.ts';
import type { Probe } from '../../../src/engines/iptun/steering.ts';
import { ECHO, NO_TOTALS } from '../../../src/engines/iptun/totals.ts';

const PEER = { host: '192.0.2.2', port: 4_500 };

export function createSingle() {
  const paths = new PeerPaths(() => 1_500);
  paths.configure({ endpoint: PEER });
  const answers: { readonly at: number; readonly sentAt: number; readonly probe: Probe }[] = [];
  let totals = NO_TOTALS;

  const end = {
    role: 'other' as Role,
    heardAt: undefined as number | undefined,
    paths,
    totals: () => totals,
    count(change: Partial<typeof totals>): void {
      totals = { ...totals, ...change };
      paths.count([totals]);
    },
    hear(now: number): void {
      end.heardAt = now;
      end.count({ receivedDatagrams: totals.receivedDatagrams + 1 });
    },
    /** `answerAfter` gives the round trip of a probe, or undefined if it or its answer is lost. */
    tick(now: number, answerAfter: (probe: Probe) => number | undefined): void {
      for (let next = answers[0]; next !== undefined && next.at <= now; next = answers[0]) {
        const { ticket, target } = next.probe;
        answers.shift();
        end.hear(now);
        if (target !== 'current')
          end.count({ onFreshPort: Number(target === 'fresh'), roams: Number(target === 'fresh') });
        if (ticket < ECHO) end.count({ sized: Math.max(totals.sized, ticket) });
        else if (ticket !== totals.echoed)
          end.count({ echoes: totals.echoes + 1, echoed: ticket, rttUs: (next.at - next.sentAt) * 1_000 });
      }
      for (const probe of paths.steer(now, { role: end.role }).probes) {
        const rtt = answerAfter(probe);
        if (rtt !== undefined) answers.push({ at: now + rtt, sentAt: now, probe });
      }
    },
  };
  return end;
}
