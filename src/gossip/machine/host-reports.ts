/**
 * Exchanges each host's report on itself, from which an agent builds the status of the cluster. Heartbeats to a *holder*, one of the
 * first full members, name the report's version, and the holder fetches each new one. Any other host fetches only for a question.
 * Gossip does not read a report.
 */

import { memoLast } from '../../../projections/desired/memo.ts';
import { isLimited } from '../../../projections/roles.ts';
import { isHub } from '../../../projections/sites/layout.ts';
import type { SiteLayout } from '../../../projections/views.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { HeldReport } from '../contract.ts';
import type { Reply, Request, State } from '../messages.ts';
import { maxReportLength, PASSED_REPORT_LIFETIME, REPORT_HOLDERS, REPORT_REQUESTS } from '../parameters.ts';
import type { CallResult } from './channel.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';
import type { Pairing } from './pairing.ts';
import type { Rest } from './rest.ts';

export interface HostReportsDeps {
  readonly machine: Pick<MachineDeps, 'clock' | 'identity' | 'views' | 'ownReport'>;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly pairing: () => Pairing;
  readonly rest: Pick<Rest, 'wake'>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
  readonly canAsk: (link: Link) => boolean;
}

export interface HostReports {
  /** The fields for the next heartbeat to this peer. */
  stateFor(link: Link): Pick<State, 'status' | 'rates'>;
  /** A heartbeat of the peer has come. */
  told(link: Link): void;
  /** Sends the holders a heartbeat soon. */
  announce(): void;
  /** Fetches those reports that are not current. A report that no heartbeat vouches for is current for `maxAgeMs`. */
  refresh(peers: readonly PeerId[], maxAgeMs: number, done: () => void): void;
  held(peer: PeerId): HeldReport | undefined;
  answer(link: Link, request: Extract<Request, { kind: 'status' }>): Reply;
}

interface Fetched {
  /** Undefined after a failure. */
  readonly report: { readonly version: string; readonly text: string } | undefined;
  /** The monotonic time of the fetch, and the sender's last heartbeat before it. */
  readonly at: number;
  readonly after: State | undefined;
}

/** The hubs come first, because operators ask them. */
function holdersAmong({ members }: Pairing, layout: SiteLayout | undefined): ReadonlySet<PeerId> {
  const full = members.filter(({ role }) => role === undefined);
  const ordered = new Set([...full.filter(({ site_id }) => isHub(layout, site_id)), ...full]);
  return new Set([...ordered].slice(0, REPORT_HOLDERS).map(({ id }) => id));
}

export function createHostReports(deps: HostReportsDeps): HostReports {
  const { links, pairing, canAsk } = deps;
  const { clock, identity, views, ownReport } = deps.machine;
  const lastHolders = memoLast(holdersAmong);
  const holders = () => lastHolders(pairing(), views.sites().layout);
  const fetched = new WeakMap<Link, Fetched>();
  /** The fetches in the order of their start, each with the callbacks that wait for it. The first `underWay` ones have begun. */
  const queue = new Map<Link, (() => void)[]>();
  let underWay = 0;

  /** The member itself, or else a full member that reaches it. */
  const senderOf = (link: Link): Link | undefined =>
    canAsk(link)
      ? link
      : link.through
          .map((id) => links.get(id))
          .find((one) => one && canAsk(one) && holders().has(one.peer) && !isLimited(views, identity.peerId));

  const fits = ({ peer }: Link, text: string): boolean =>
    !isLimited(views, peer) ||
    text.length <= maxReportLength(0) ||
    text.length <= maxReportLength(views.services.list().filter((one) => one.source_peer_id === peer).length);

  function send(link: Link): void {
    const [sender, known] = [senderOf(link), fetched.get(link)?.report];
    const after = sender?.remote;
    function end(report?: Fetched['report']): void {
      fetched.set(link, { report, at: clock.monotonic(), after });
      const waiting = queue.get(link) ?? [];
      queue.delete(link);
      underWay -= 1;
      sendNext();
      for (const done of waiting) done();
    }
    underWay += 1;
    if (sender === undefined) return void clock.after(0, () => end());
    const request = { ...(sender !== link && { of: link.peer }), ...(known && { known: known.version }) };
    deps.call(sender, { kind: 'status', ...request }, (result) => {
      if (!result.ok || result.reply.kind !== 'status') return end();
      const { version, text } = result.reply;
      end(text === undefined ? known : fits(link, text) ? { version, text } : undefined);
    });
  }

  function sendNext(): void {
    const next = underWay < REPORT_REQUESTS ? queue.keys().drop(underWay).next().value : undefined;
    if (next) send(next);
  }

  function fetch(link: Link, done?: () => void): void {
    queue.getOrInsert(link, []).push(...(done ? [done] : []));
    sendNext();
  }

  function isCurrent(link: Link, maxAgeMs: number): boolean {
    const [last, sender] = [fetched.get(link), senderOf(link)];
    if (sender === undefined) return true;
    const { status, head } = sender.remote ?? {};
    // A failed fetch is repeated after the next heartbeat.
    if (sender === link && status !== undefined)
      return last?.report?.version === status || last?.after === link.remote;
    // Only the member's own log shows that nothing has happened there.
    const lifetime = sender === link ? maxAgeMs : Math.min(maxAgeMs, PASSED_REPORT_LIFETIME);
    return last !== undefined && last.after?.head === head && clock.monotonic() - last.at < lifetime;
  }

  function held(peer: PeerId): HeldReport | undefined {
    const link = links.get(peer);
    const report = link && senderOf(link) && fetched.get(link)?.report;
    return report && { report, rates: (canAsk(link) && link.remote?.rates) || [] };
  }

  return {
    stateFor: ({ peer }) => (ownReport && holders().has(peer) && ownReport()?.announced()) || {},
    told(link) {
      if (link.remote?.status !== undefined && holders().has(identity.peerId) && !isCurrent(link, 0))
        fetch(link);
    },
    announce() {
      for (const link of [...holders()].flatMap((id) => links.get(id) ?? [])) {
        deps.rest.wake(link);
        if (link.state === 'active') link.nextPingAt = 0;
      }
    },
    refresh(peers, maxAgeMs, done) {
      const stale = peers.flatMap((id) => links.get(id) ?? []).filter((one) => !isCurrent(one, maxAgeMs));
      let left = stale.length;
      if (left === 0) done();
      for (const link of stale) fetch(link, () => --left === 0 && done());
    },
    held,
    answer({ peer }, { of, known }) {
      const passed = of && !isLimited(views, peer) ? held(of as PeerId)?.report : undefined;
      const own = of === undefined ? ownReport?.() : undefined;
      const version = passed?.version ?? own?.announced()?.status;
      if (version === undefined) return { kind: 'ok' };
      const text = version === known ? undefined : (passed?.text ?? own?.textFor(peer));
      return { kind: 'status', version, ...(text !== undefined && { text }) };
    },
  };
}
