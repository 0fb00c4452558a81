/**
 * Ends a fork that no full member has published, and keeps the identity of its origin. One history stays. Every host that holds
 * the other one sets its log aside, and continues with a copy that lacks those events.
 */

import { hash as digest } from 'node:crypto';
import { addsRule } from '../../../events/access-rules.ts';
import type { Actor, AnyEvent } from '../../../events/envelope.ts';
import { checkForm, isChecked } from '../../../events/gate/gate.ts';
import { addsRoute } from '../../../events/log/outline.ts';
import { fullMembers, isLimited } from '../../../projections/roles.ts';
import { routeCutsIn } from '../../commands/repeated-routes.ts';
import { restrictionsIn } from '../../commands/repeats.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { OwnFork, RewindCommand, RewindPlan, Rewound } from '../contract.ts';
import type { State } from '../messages.ts';
import { ABANDONED_KEY, type AbandonedHistories } from './abandoned.ts';
import { type JoinContext, type MachineDeps, SYSTEM } from './core.ts';
import { droppedChanges } from './dropped-changes.ts';
import { evidenceKey, type Forks } from './forks.ts';
import type { History } from './history.ts';
import type { Link } from './links.ts';
import { OPEN_REWINDS_KEY, type OpenRewind, type OpenRewinds } from './open-rewinds.ts';
import { OTHER_HISTORIES_KEY, type OtherHistories } from './other-histories.ts';
import type { Tip } from './tips.ts';

/** Dropped changes that become events: a quarter of a transaction, and a tenth of a limited member's share of the log. */
const MAX_RECORDED = { full: 5_000, limited: 500 };

const isIntroduction = (event: AnyEvent): boolean =>
  event.type === 'peer.admitted'
    ? event.data.readmits === undefined
    : /\.(created|issued)$/.test(event.type) ||
      addsRoute(event) ||
      (addsRule(event) && event.data.action === 'allow');

export interface Rewinds {
  /** See `Gossip.planRewind` and `Gossip.rewind`. */
  plan(command: RewindCommand): RewindPlan;
  rewind(command: RewindCommand, context: JoinContext): Rewound;
  ownFork(): OwnFork | undefined;
  /** Rewinds the log to before an event of another origin. A failure is only reported. */
  drop(origin: PeerId, first: Tip, actor?: Actor): void;
  /** Stores the history that the last rewind has kept. */
  starting(): Work;
  /** To be called on every tick. */
  review(): void;
  /** The fields for the next heartbeat to this peer; none without a fork. */
  stateFor(link: Link): Pick<State, 'forked' | 'abandoned'>;
  /** A heartbeat of the peer has come. */
  told(link: Link, remote: State): void;
}

export function createRewinds(deps: {
  readonly machine: MachineDeps;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly forks: Pick<Forks, 'own' | 'forgetOwn'>;
  readonly history: Pick<History, 'tipAt' | 'reconsider'>;
  readonly abandoned: AbandonedHistories;
  readonly others: OtherHistories;
  readonly open: OpenRewinds;
  readonly holdReason: () => string | undefined;
  readonly isCatchingUp: () => boolean;
}): Rewinds {
  const { machine, forks, history, abandoned, others, open } = deps;
  const { clock, identity, log, report, views } = machine;
  const self = identity.peerId;
  const isOnlyFull = (peer: PeerId): boolean =>
    fullMembers(views).every(({ id }) => id === peer) && !isLimited(views, peer);

  function replaceLog(
    origin: PeerId,
    { seq, hash }: Tip,
    author: Pick<JoinContext, 'actor' | 'reason'>,
    more = {},
  ): string {
    if (machine.rewind === undefined)
      throw new ArcticError('UNAVAILABLE', 'this agent cannot replace its log.');
    const meta = {
      [ABANDONED_KEY]: abandoned.textWith({ origin, seq, hash }),
      [evidenceKey(origin)]: '',
      ...(origin === self && { [OTHER_HISTORIES_KEY]: '' }),
      ...more,
    };
    return machine.rewind({ origin, seq, meta, actor: author.actor, reason: author.reason });
  }

  const drop: Rewinds['drop'] = (origin, first, actor = SYSTEM) => {
    try {
      replaceLog(origin, first, { actor });
    } catch (error) {
      if (!(error instanceof ArcticError)) throw error;
      report('debug', 'could not drop a history', { origin, reason: error.message });
    }
  };

  const notYet = (what: string): ArcticError =>
    new ArcticError(
      'UNAVAILABLE',
      `this host ${what}; repeat the command when the member with the other history is connected.`,
    );

  /** The histories that the command drops, and the one that replaces this host's. Undefined without a fork. */
  function choose({ who }: RewindCommand) {
    if (views.peers.get(self)?.forked_at !== undefined)
      throw new ArcticError(
        'CONFLICT',
        "cannot rewind: a full member has already announced to the cluster that this host signed two conflicting histories. Run 'arctic doctor' for the recovery steps.",
      );
    const [fork, held] = [forks.own(), others.held()];
    if (fork?.exact === false)
      throw notYet('is still searching for the event at which its histories diverge');
    const seq = fork?.first.seq ?? held[0]?.events[0]?.seq;
    if (seq === undefined) return undefined;
    const other = held.find(({ events }) => events[0]?.seq === seq)?.events;
    if (who === 'host') {
      const own = log.range(self, seq, (log.versionVector()[self] ?? 0) - seq + 1);
      return { seq, dropped: [own], kept: other ?? [] };
    }
    if (fork !== undefined && !isOnlyFull(self))
      throw new ArcticError(
        'CONFLICT',
        "cannot rewind the members, because this host is not the only full member of the cluster. Run 'arctic cluster rewind' without --members.",
      );
    if (other === undefined) throw notYet('has not fetched the changes that the members would discard');
    return { seq, dropped: held.map(({ events }) => events), kept: [] };
  }

  function prepare(command: RewindCommand) {
    const chosen = choose(command);
    const dropped = chosen?.dropped ?? [];
    const isReadable = (event: AnyEvent): boolean => isChecked(checkForm(event));
    const restrictions = command.repeat
      ? dropped
          .map((one) => one.filter(isReadable))
          .flatMap((one) => [...restrictionsIn(one), ...routeCutsIn(one)])
      : [];
    const introduced = (events: readonly AnyEvent[]) =>
      new Set(events.flatMap((event) => (isIntroduction(event) ? event.entity : [])));
    const [lost, kept] = [introduced(dropped.flat()), introduced(chosen?.kept ?? [])];
    // A thing that only the dropped history has needs no repeat.
    const stays = ({ entity }: AnyEvent): boolean =>
      !lost.has(entity) ||
      kept.has(entity) ||
      (command.who === 'members' && views.peers.get(entity as PeerId) !== undefined);
    const repeated = new Set(restrictions.filter(stays));
    const plan: RewindPlan = {
      from_seq: chosen?.seq ?? null,
      changes: dropped.flatMap((one) => droppedChanges(machine, one, repeated)),
      holders: others.holders().map(({ name }) => name),
      incomplete:
        command.who === 'host'
          ? []
          : others
              .holders()
              .filter(({ id }) => (deps.links.get(id)?.heldOfOurs ?? 0) > (others.sentBy(id) ?? 0))
              .map(({ name }) => name),
      digest: digest('sha256', dropped.map((one) => one.at(-1)?.hash).join(), 'hex'),
    };
    return { plan, dropped, restrictions, kept: chosen?.kept ?? [] };
  }

  /** A restored host that has fetched a history which it had given up finds its own record of that in the other one. */
  function obeyRecord(): void {
    const first = others
      .held()
      .flatMap(({ events }) =>
        events.flatMap((event) => (event.type === 'history.rewound' ? event.data.abandons : [])),
      )
      .find(({ seq, hash }) => history.tipAt(self, seq)?.hash === hash);
    if (first !== undefined) drop(self, first);
  }

  return {
    plan: (command) => prepare(command).plan,
    rewind(command, { actor, correlationId, reason }) {
      const { plan, dropped, restrictions, kept } = prepare(command);
      const abandons = dropped.flatMap(([first]) => (first ? { seq: first.seq, hash: first.hash } : []));
      const [first] = abandons;
      if (first === undefined) return { ...plan, aside: null };
      if (command.approved !== undefined && command.approved !== plan.digest)
        throw new ArcticError(
          'CONFLICT',
          'the list of changes to discard is no longer the one that was shown, so nothing was changed. Run the command again.',
        );
      const { changes } = plan;
      const weightOf = ({ repeated, type }: (typeof changes)[number]) =>
        repeated ? 0 : type.startsWith('route.') ? 2 : 1;
      const recorded = new Set(
        changes
          .toSorted((a, b) => weightOf(a) - weightOf(b))
          .slice(0, MAX_RECORDED[isLimited(views, self) ? 'limited' : 'full']),
      );
      const rewind: OpenRewind = {
        context: { actor, correlationId },
        record: {
          dropped_by: command.who,
          changes: changes.length,
          at: isoTime(clock.now()),
          ...(reason && { reason }),
          abandons,
        },
        changes: changes.filter((one) => recorded.has(one)),
        restrictions,
        kept,
      };
      if (command.who === 'host')
        return {
          ...plan,
          aside: replaceLog(self, first, { actor, reason }, { [OPEN_REWINDS_KEY]: open.textWith(rewind) }),
        };
      open.add(rewind);
      others.clear();
      forks.forgetOwn();
      history.reconsider();
      if (deps.holdReason() === undefined) open.finish();
      return { ...plan, aside: null };
    },
    ownFork() {
      const fork = forks.own();
      const seq = fork?.seq ?? others.held()[0]?.events[0]?.seq;
      if (seq === undefined) return undefined;
      return { seq, holders: others.holders().map(({ name }) => name), refusesChanges: fork !== undefined };
    },
    drop,
    *starting() {
      const kept = open.list().at(-1)?.kept ?? [];
      try {
        if (kept.length > 0) yield* log.receiving(self, identity.publicKey, kept);
      } catch (error) {
        report('warn', 'could not store the history that the rewind has kept', { reason: String(error) });
      }
    },
    review() {
      others.save();
      if (deps.isCatchingUp()) obeyRecord();
      if (open.list().length > 0 && deps.holdReason() === undefined) open.finish();
    },
    stateFor({ copy }) {
      if (forks.own() !== undefined) return { forked: true };
      // A member keeps the dropped restrictions until it can get the repeated ones.
      const waiting = open
        .list()
        .flatMap(({ record, restrictions }) => (restrictions.length > 0 ? record.abandons : []));
      const given =
        copy === 'same'
          ? []
          : abandoned.of(self).filter(({ hash }) => !waiting.some((one) => one.hash === hash));
      return given.length > 0 ? { abandoned: given.map(({ seq, hash }) => [seq, hash]) } : {};
    },
    told({ peer }, remote) {
      if (remote.abandoned === undefined || !isLimited(views, self) || !isOnlyFull(peer)) return;
      const [seq, hash] =
        remote.abandoned.find(([seq, hash]) => history.tipAt(peer, seq)?.hash === hash) ?? [];
      if (seq !== undefined && hash !== undefined)
        drop(peer, { seq, hash }, { kind: 'peer', id: peer, address: null });
    },
  };
}
