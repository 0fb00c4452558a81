/** Makes the evidence for `storyOf` from the replies of the API, for the command line and the console. Pure. */
import type { Verdict } from '../../events/verdict.ts';
import type { Account, ServicePlan } from './story.ts';

/** The reply of `GET /v1/cluster/status`. */
interface ClusterStatus {
  readonly conditions: Account['conditions'];
  readonly peers: readonly {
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

/** @param verdicts the host's own, by the name of each service */
export function accountNow(
  host: string,
  { conditions, peers }: ClusterStatus,
  verdicts: readonly { readonly name: string; readonly isEntry: boolean; readonly verdict: Verdict }[],
): Account {
  const lost = peers.filter(({ state }) => state === 'unreachable');
  return {
    host,
    conditions: conditions.map((one) => {
      const peer =
        one.code === 'peer-unreachable' ? lost.find(({ name }) => name === one.subject) : undefined;
      const isSilent = NO_AGENT.includes(peer?.reason_code ?? 'silent');
      return isSilent && peer?.last_seen_at ? { ...one, since: peer.last_seen_at } : one;
    }),
    periods: verdicts.flatMap(({ name, isEntry, verdict }) =>
      verdict.faults
        .filter(({ cause, counted }) => (isEntry || counted) && cause !== 'agent_starting')
        .map((fault) => ({ ...fault, service: name, from: fault.since, until: null })),
    ),
    unreachable: lost.map(({ name, reason, reason_code, reached_by }) => ({
      name,
      reason: SILENCE.includes(reason_code ?? '') ? null : reason,
      isAlive: reached_by === 'member' || !NO_AGENT.includes(reason_code ?? 'silent'),
    })),
  };
}

/** Takes the services of `GET /v1/services` or `GET /v1/timeline/state`. */
export function plansOf(
  services: readonly {
    readonly name: string;
    readonly source_peer_id: string;
    readonly target_peer_id: string;
    readonly fallback_peer_ids?: readonly string[] | undefined;
    readonly on_failure?: ServicePlan['on_failure'];
  }[],
  peers: readonly { readonly id: string; readonly name: string }[],
): readonly ServicePlan[] {
  const names = new Map(peers.map(({ id, name }) => [id, name]));
  const nameOf = (id: string): string => names.get(id) ?? id;
  return services.map(({ name, source_peer_id, target_peer_id, fallback_peer_ids = [], on_failure }) => ({
    name,
    entry: nameOf(source_peer_id),
    exits: [target_peer_id, ...fallback_peer_ids].map(nameOf),
    on_failure,
  }));
}
