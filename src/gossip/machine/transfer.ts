import type { PeerId } from '../../vocabulary/brand.ts';
import type { Batch, Parcel, Request } from '../messages.ts';
import type { CallResult } from './channel.ts';
import type { History } from './history.ts';
import type { Link } from './links.ts';
import { continues, endOf, joinParts, type Parts } from './parts.ts';

/** Events of an origin after a sequence number. */
type Wants = [PeerId, number][];

export interface TransferDeps {
  readonly history: Pick<History, 'batches'>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
  /** The peer must not get the events of this origin now. */
  readonly withholds: (link: Link, origin: PeerId) => boolean;
}

/** Moves whole transactions between two peers, in as many messages as they need. */
export function createTransfer({ history, call, withholds }: TransferDeps) {
  /** The beginning of a transaction that a peer is pushing, and of one whose pull failed. The next pull continues that. */
  const [pushed, pulled] = [new WeakMap<Link, Parts | undefined>(), new WeakMap<Link, Parts | undefined>()];

  function pack(link: Link, wants: Wants): Parcel {
    const batches = history.batches(
      wants.filter(([origin]) => !withholds(link, origin)),
      true,
    );
    const last = batches.at(-1)?.events.at(-1);
    const more = last !== undefined && 'signature' in last && last.signature === null;
    return more ? { batches, more } : { batches };
  }

  /** `onRequest` is called before each request. `done` gets nothing after a failure. */
  function fetch(
    link: Link,
    wants: Wants,
    onRequest: () => void,
    done: (batches?: readonly Batch[]) => void,
  ): void {
    const ask = (parts: Parts | undefined): void => {
      const end = parts && endOf(parts.batches);
      pulled.set(link, parts);
      onRequest();
      call(link, { kind: 'pull', wants: end ? [end] : wants }, (result) => {
        if (!result.ok || result.reply.kind !== 'events') return done();
        pulled.delete(link);
        const { reply } = result;
        if (parts !== undefined && !continues(end, reply)) return done(parts.batches);
        const joined = joinParts(parts, reply);
        if (joined !== undefined && reply.more) ask(joined);
        else done(joined?.batches);
      });
    };
    const begun = pulled.get(link);
    ask(continues(wants[0], { batches: begun?.batches.slice(0, 1) ?? [] }) ? begun : undefined);
  }

  /** `done` gets the last answer and the batches of the first and the last message. */
  function send(
    link: Link,
    first: Parcel,
    done: (result: CallResult, sent: readonly Batch[]) => void,
    parcel = first,
  ): void {
    call(link, { kind: 'push', ...parcel }, (result) => {
      const end = result.ok && parcel.more ? endOf(parcel.batches) : undefined;
      if (end === undefined) done(result, [...first.batches, ...parcel.batches]);
      else send(link, first, done, pack(link, [end]));
    });
  }

  /** The batches that a push completes. */
  function accept(link: Link, parcel: Parcel): readonly Batch[] {
    const begun = pushed.get(link);
    const parts = continues(begun && endOf(begun.batches), parcel) ? begun : undefined;
    // An ordinary push may come between two parts.
    if (parts === undefined && !parcel.more) return parcel.batches;
    const joined = joinParts(parts, parcel);
    pushed.set(link, parcel.more ? joined : undefined);
    return parcel.more ? [] : (joined?.batches ?? []);
  }

  function discard(link: Link): void {
    pushed.delete(link);
    pulled.delete(link);
  }

  return { pack, fetch, send, accept, discard };
}
