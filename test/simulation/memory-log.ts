import { CATALOGUE } from '../../events/catalogue.ts';
import type { AnyEvent, Stream } from '../../events/envelope.ts';
import { type Examination, examineBatch } from '../../events/log/receive.ts';
import { type ChainHead, GENESIS_HASH, hashOf, signTransaction } from '../../events/proof/chain.ts';
import { publicKeyObject, type Signer } from '../../events/proof/ed25519.ts';
import type { GossipLog } from '../../src/gossip/machine/core.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import type { Hlc, PeerId, Position } from '../../src/vocabulary/brand.ts';
import type { Clock, Random } from '../../src/vocabulary/clock.ts';
import { createIds, newEventId } from '../../src/vocabulary/ids.ts';
import { createHostClocks, ZERO_HLC } from '../../src/vocabulary/time/hlc.ts';
import { examineLightly } from './light.ts';

export interface MemoryLog extends GossipLog {
  /** Everything held, by position. */
  readonly events: readonly AnyEvent[];
  readonly stored: ReadonlyMap<string, string>;
  /** The log as it was at a position: what a restored backup holds. */
  before(position: number): readonly AnyEvent[];
}

/** A copy of a log has the same objects, and so the same times. */
const storedAt = new WeakMap<AnyEvent, number>();

/** A log without a disk, held to the same rules: chained, signed, and received through the real examination. */
export function createMemoryLog(
  options: {
    readonly origin: PeerId;
    readonly restored?: readonly AnyEvent[];
    readonly meta?: ReadonlyMap<string, string>;
    /** Takes content and signatures as they are (light.ts). */
    readonly light?: boolean;
  },
  deps: { readonly signer: Signer; readonly clock: Clock; readonly random: Random },
): MemoryLog {
  const { origin } = options;
  const ids = createIds(deps);
  const events: AnyEvent[] = [...(options.restored ?? [])];
  const chains = new Map<string, AnyEvent[]>();
  const meta = new Map(options.meta);
  const keys = new Map<string, ReturnType<typeof publicKeyObject>>();
  const listeners = new Set<(events: readonly AnyEvent[]) => void>();
  const chain = (of: PeerId, stream: Stream): AnyEvent[] => {
    const key = `${of}/${stream}`;
    const found = chains.get(key) ?? [];
    chains.set(key, found);
    return found;
  };
  for (const event of events) chain(event.origin, event.stream).push(event);
  const newestOf = (stream: Stream): Hlc =>
    events
      .filter((event) => event.stream === stream)
      .map((event) => event.hlc)
      .sort()
      .at(-1) ?? ZERO_HLC;
  const clocks = createHostClocks({ config: newestOf('config'), local: newestOf('local') }, deps);
  const hlc = clocks.config;
  const headOf = (of: PeerId, stream: Stream): ChainHead => {
    const last = chain(of, stream).at(-1);
    return {
      origin: of,
      stream,
      seq: last?.seq ?? 0,
      hash: last?.hash ?? GENESIS_HASH,
      hlc: last?.hlc ?? ZERO_HLC,
    };
  };
  /** The key that an origin's events were first taken in with, as the real log keeps it; of restored ones, what they say. */
  const pins = new Map<PeerId, string>();
  for (const event of events)
    if (event.type === 'peer.registered' && event.origin === event.entity)
      pins.set(event.origin, event.data.public_key);
  const store = (added: readonly AnyEvent[]): void => {
    for (const event of added) {
      storedAt.set(event, deps.clock.now());
      events.push(event);
      chain(event.origin, event.stream).push(event);
    }
    for (const listener of listeners) listener(added);
  };
  return {
    origin,
    events,
    stored: meta,
    get head() {
      return events.length as Position;
    },
    append(drafts, context) {
      const heads = new Map<Stream, ChainHead>();
      const made: AnyEvent[] = [];
      for (const draft of drafts) {
        const { stream, version } = CATALOGUE[draft.type];
        const head = heads.get(stream) ?? headOf(origin, stream);
        const unhashed = {
          id: draft.id ?? newEventId(ids),
          position: (events.length + made.length + 1) as Position,
          origin,
          stream,
          seq: head.seq + 1,
          hlc: clocks.tick(stream),
          type: draft.type,
          version,
          entity: draft.entity,
          actor: context.actor,
          correlation_id: context.correlationId,
          data: structuredClone(draft.data),
          prev_hash: head.hash,
          hash: '',
          signature: null,
        } as AnyEvent;
        const event = { ...unhashed, hash: hashOf(unhashed) };
        made.push(event);
        heads.set(stream, { origin, stream, seq: event.seq, hash: event.hash, hlc: event.hlc });
      }
      const signed = made.map((event) =>
        heads.get(event.stream)?.seq === event.seq
          ? { ...event, signature: signTransaction(deps.signer, event.hash) }
          : event,
      );
      store(signed);
      return signed;
    },
    *receiving(from, publicKey, batch) {
      const held = (seq: number): AnyEvent | undefined => chain(from, 'config')[seq - 1];
      const name = Buffer.from(publicKey).toString('base64');
      if ((pins.get(from) ?? name) !== name)
        return { kind: 'refused', seq: batch[0]?.seq ?? 0, reason: 'it comes with another key than before' };
      function* examine(): Work<Examination> {
        if (options.light === true) return examineLightly(headOf(from, 'config'), batch, { hlc, held });
        const key = keys.get(name) ?? publicKeyObject(publicKey);
        keys.set(name, key);
        return yield* examineBatch(headOf(from, 'config'), key, batch, { hlc, held });
      }
      const outcome = yield* examine();
      if (outcome.kind !== 'fresh') return outcome;
      const added = outcome.events.map((event, index) => ({
        ...event,
        position: (events.length + 1 + index) as Position,
      }));
      const last = added.at(-1);
      if (last !== undefined) {
        hlc.observe(last.hlc);
        pins.set(from, name);
        store(added);
      }
      return { kind: 'appended', events: added, duplicates: outcome.duplicates, ignored: outcome.ignored };
    },
    versionVector() {
      const vector: Record<string, number> = {};
      for (const list of chains.values()) {
        const last = list.at(-1);
        if (last?.stream === 'config') vector[last.origin] = last.seq;
      }
      return vector;
    },
    range(of, fromSeq, maxEvents, inParts) {
      const list = chain(of, 'config');
      let end = Math.min(list.length, fromSeq - 1 + maxEvents);
      if (inParts) {
        const part = list.slice(fromSeq - 1, end);
        return part.slice(0, part.findLastIndex(({ signature }) => signature !== null) + 1 || part.length);
      }
      while (end < list.length && list[end - 1]?.signature === null) end += 1;
      return list.slice(fromSeq - 1, end);
    },
    read: ({ types, entity, origin }) =>
      events.filter(
        (event) =>
          (types?.includes(event.type) ?? true) &&
          event.entity === (entity ?? event.entity) &&
          event.origin === (origin ?? event.origin),
      ),
    recordedAt: (position) => storedAt.get(events[position - 1] as AnyEvent),
    subscribe(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    meta: { get: (key) => meta.get(key), set: (key, value) => void meta.set(key, value) },
    before: (position) => events.slice(0, position),
  };
}
