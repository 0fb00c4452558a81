/** Makes a member's account of the present from the replies of the API. Pure. */
import type { Verdict } from '../../events/verdict.ts';
import type { Account } from './story.ts';

/** The reply of `GET /v1/cluster/status`. */
interface ClusterStatus {
  readonly conditions: Account['conditions'];
  readonly peers: readonly {
    readonly id: string;
    readonly name: string;
    readonly state: string;
    readonly reason: string | null;
    readonly reason_code?: string | null;
    readonly last_seen_at: string | null;
    readonly reached_by?: string | null;
  }[];
}

/** These reasons add nothing to "is down". */
const SILENCE = ['timeout', 'silent'];
/** With any other reason, something at the peer's address replies. */
const NO_AGENT = [...SILENCE, 'refused', 'reset', 'no_route', 'not_found', 'stopped', 'same_private_address'];

/** @param verdicts the host's own */
export function accountNow(
  peer_id: string,
  { conditions, peers }: ClusterStatus,
  verdicts: readonly {
    readonly id: string;
    readonly name: string;
    readonly isEntry: boolean;
    readonly verdict: Verdict;
  }[],
): Account {
  const lost = peers.filter(({ state }) => state === 'unreachable');
  return {
    peer_id,
    conditions: conditions.map((one) => {
      const peer =
        one.code === 'peer-unreachable' ? lost.find(({ name }) => name === one.subject) : undefined;
      const isSilent = NO_AGENT.includes(peer?.reason_code ?? 'silent');
      return isSilent && peer?.last_seen_at ? { ...one, since: peer.last_seen_at } : one;
    }),
    periods: verdicts.flatMap(({ id, name, isEntry, verdict }) =>
      verdict.faults
        .filter(({ cause, counted }) => (isEntry || counted) && cause !== 'agent_starting')
        .map((fault) => ({ ...fault, service_id: id, service: name, from: fault.since, until: null })),
    ),
    unreachable: lost.map(({ id, reason, reason_code, reached_by }) => ({
      id,
      reason: SILENCE.includes(reason_code ?? '') ? null : reason,
      isAlive: reached_by === 'member' || !NO_AGENT.includes(reason_code ?? 'silent'),
    })),
  };
}
