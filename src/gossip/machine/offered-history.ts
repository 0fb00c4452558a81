/**
 * The new events that one stranger has sent. They are verified and wait in memory until they prove its admission, so a host that
 * only possesses lost events, as a former member does, stores nothing here.
 */

import type { AnyEvent } from '../../../events/envelope.ts';
import { checkForm } from '../../../events/gate/gate.ts';
import { examineBatch } from '../../../events/log/receive.ts';
import { isPublicKey, publicKeyObject } from '../../../events/proof/ed25519.ts';
import { mayBeKeyOf } from '../../../events/proof/peer-id.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ZERO_HLC } from '../../vocabulary/time/hlc.ts';
import type { Batch, Vector } from '../messages.ts';
import { MAX_MESSAGE } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { History } from './history.ts';
import { isPartner } from './links.ts';

export function createOfferedHistory(
  { identity, views }: Pick<MachineDeps, 'identity' | 'views'>,
  history: Pick<History, 'head'>,
  stranger: PeerId,
) {
  /** In the order in which their origins became known. */
  const chains = new Map<PeerId, readonly AnyEvent[]>();
  /** The keys of the peers that only these events admit. */
  const admitted = new Map<PeerId, string>();
  let size = 0;

  function keyOf(origin: PeerId): Uint8Array | undefined {
    if (origin === identity.peerId) return identity.publicKey;
    const known = views.peers.get(origin);
    if (known !== undefined && (!isPartner(known) || isLimited(views, origin))) return undefined;
    const key = Buffer.from(known?.public_key ?? admitted.get(origin) ?? '', 'base64');
    return isPublicKey(key) ? key : undefined;
  }

  return {
    /** Whether a present full member has signed this origin's admission, or it is this host. */
    accepts: (origin: PeerId): boolean => keyOf(origin) !== undefined,
    /** Keeps the events that continue their chain, and returns the last number. Undefined if the batch adds nothing to the log. */
    *adding(batch: Batch): Work<number | 'refused' | undefined> {
      const origin = batch.origin as PeerId;
      const [key, earlier = []] = [keyOf(origin), chains.get(origin)];
      const { seq, hash } = earlier.at(-1) ?? history.head(origin);
      const offered = batch.events as unknown as readonly AnyEvent[];
      const fresh = offered.filter((event) => event.seq > seq);
      if (key === undefined) return 'refused';
      if (fresh[0]?.prev_hash !== hash) {
        if (earlier.length === 0) return undefined;
        return fresh.length === 0 ? seq : 'refused';
      }
      // The log judges the dates when it stores the events.
      const checks = { hlc: { tooFarAhead: () => undefined }, held: () => undefined };
      const head = { origin, stream: 'config', seq, hash, hlc: ZERO_HLC } as const;
      const outcome = yield* examineBatch(head, publicKeyObject(key), fresh, checks);
      if (outcome.kind !== 'fresh' || outcome.events.length === 0) return 'refused';
      chains.set(origin, earlier.concat(outcome.events));
      size += JSON.stringify(outcome.events).length;
      for (const event of outcome.events.map(checkForm)) {
        if (event.type !== 'peer.admitted') continue;
        const peer = event.entity as PeerId;
        if (mayBeKeyOf(peer, event.data.public_key)) admitted.set(peer, event.data.public_key);
      }
      return seq + outcome.events.length;
    },
    /** The batches to store now: all of them once they admit the stranger, or have become too large to keep. */
    release(): Batch[] {
      if (!admitted.has(stranger) && size <= MAX_MESSAGE) return [];
      const batches = [...chains].map(([origin, events]) => ({ origin, events: [...events] }));
      chains.clear();
      size = 0;
      return batches;
    },
    /** The ends of the kept chains, so that the stranger continues there. */
    vector: (): Vector =>
      [...chains].flatMap(([origin, events]) =>
        events.slice(-1).map(({ seq, hash }): Vector[number] => [origin, seq, hash]),
      ),
    admissions: (): number => admitted.size,
  };
}

export type OfferedHistory = ReturnType<typeof createOfferedHistory>;
