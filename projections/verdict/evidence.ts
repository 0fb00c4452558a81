/** The one builder of the merge's input, from the members' replies about the present or the past. Pure. */
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Verdict } from '../../src/vocabulary/verdict.ts';
import { olderAbout } from './older.ts';
import { indexRoster, type Roster, type RosterIndex } from './roster.ts';
import { DETECTION_SPREAD_MS, endOf } from './spans.ts';
import type { Account, Evidence } from './story.ts';

/** The reply of `GET /v1/history/record` or `GET /v1/problems`. */
type Recorded = Partial<Pick<Account, 'conditions' | 'periods' | 'downtimes' | 'hubs' | 'notes'>>;

/** The reply of `GET /v1/cluster/status`, with the host's own verdicts. */
interface Present extends Pick<Recorded, 'conditions' | 'hubs'> {
  readonly peers: readonly (Readonly<Record<'id' | 'state', string>> &
    Partial<Readonly<Record<'reason' | 'reason_code' | 'last_seen_at' | 'reached_by', string | null>>>)[];
  readonly services?: readonly { readonly id: string; readonly verdict: Verdict }[];
}

/** A text is the reason why the member gave no reply. */
type Replies = Iterable<readonly [member: string, reply: Recorded | Present | string]>;

/** These reasons add nothing to "is down". */
const SILENCE = ['timeout', 'silent'];
/** With any other reason, something at the peer's address replies. */
const NO_AGENT = [...SILENCE, 'refused', 'reset', 'no_route', 'not_found', 'stopped', 'same_private_address'];

function withPresent(account: Account, { peers, services = [] }: Present, roster: RosterIndex): Account {
  const lost = peers.filter(({ state }) => state === 'unreachable');
  const silent = new Map(
    lost.flatMap((one) => (NO_AGENT.includes(one.reason_code ?? 'silent') ? [[one.id, one]] : [])),
  );
  return {
    ...account,
    conditions: account.conditions.map((one) => {
      const since = one.code === 'peer-unreachable' && silent.get(one.about?.id ?? '')?.last_seen_at;
      return since ? { ...one, since } : one;
    }),
    periods: services.flatMap((row) => {
      const [entry = ''] = roster.endsOf(row.id, { from: null });
      const isEntry = entry === account.peer_id;
      const of = { service_id: row.id, service: roster.nameOf(row.id), until: null };
      return row.verdict.faults
        .filter(({ cause, counted }) => (isEntry || counted) && cause !== 'agent_starting')
        .map((fault) => ({ ...fault, ...of, from: fault.since }));
    }),
    unreachable: lost.map(({ id, reason = null, reason_code, reached_by }) => ({
      id,
      reason: SILENCE.includes(reason_code ?? '') ? null : reason,
      isAlive: reached_by === 'member' || !silent.has(id),
    })),
  };
}

/** A copied log ends, and that is no fault of its host. The problems at its end still last if the copy is as new as the question. */
function untilEnd(account: Account, ends_at: string, until: string): Account {
  const { conditions, periods, downtimes = [], hubs } = account;
  const end = Date.parse(until) - Date.parse(ends_at) <= DETECTION_SPREAD_MS ? null : ends_at;
  const cut = <One extends { readonly until?: string | null }>(one: One): One =>
    (one.until ?? ends_at) === ends_at ? { ...one, until: end } : one;
  const isRecorded = ({ cause }: { readonly cause: string }) => cause !== 'log_ended';
  return {
    ...{ ...account, ends_at },
    conditions: conditions.map(cut),
    periods: periods.filter(isRecorded).map(cut),
    downtimes: downtimes.filter(isRecorded).map(cut),
    hubs: hubs && {
      uses: hubs.uses.map(cut),
      periods: hubs.periods.flatMap((one) =>
        isRecorded(one.period) ? { ...one, period: cut(one.period) } : [],
      ),
    },
  };
}

/** @param range of a question about the past that copied logs may answer. `peer_id` is the asked host. */
export function evidenceOf(
  roster: Roster,
  replies: Replies,
  range?: Readonly<Record<'peer_id' | 'since' | 'until', string>>,
): Evidence {
  const index = indexRoster(roster);
  const [accounts, missing] = [[] as Account[], [] as Evidence['missing'][number][]];
  for (const [peer_id, reply] of replies) {
    if (typeof reply === 'string') {
      missing.push({ peer_id, error: reply });
      continue;
    }
    const { conditions = [], periods = [], downtimes, hubs, notes }: Recorded = reply;
    const identified = conditions.map((one) =>
      one.about === undefined ? { ...one, about: olderAbout(one, peer_id, index) } : one,
    );
    const account = { peer_id, conditions: identified, periods, downtimes, hubs, notes };
    const end = downtimes?.find(({ cause }) => cause === 'log_ended')?.from;
    // The asked log stays as it is if the whole question lies after its end.
    if (range && end && !(peer_id === range.peer_id && end <= range.since)) {
      accounts.push(untilEnd(account, end, range.until));
      const member = roster.members.find(({ id }) => id === peer_id);
      if (
        Math.min(Date.parse(range.until), member ? endOf(member) : Infinity) - Date.parse(end) >
        DETECTION_SPREAD_MS
      )
        missing.push({ peer_id, error: `the copy of its log ends at ${utcText(end)}` });
    } else accounts.push('peers' in reply ? withPresent(account, reply, index) : account);
  }
  return { roster, accounts, missing };
}
