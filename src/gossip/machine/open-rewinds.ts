/**
 * The rewinds of this host whose events are not in the log yet. A rewound host must not sign before it has caught up, so its record
 * and the repeated restrictions wait here, across restarts. Meanwhile the restricted peers and credentials are locked out.
 */

import type { EventData } from '../../../events/catalogue.ts';
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import type { AppendContext } from '../../../events/log/contract.ts';
import { isLimited } from '../../../projections/roles.ts';
import { decideRepeats } from '../../commands/repeats.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { createIds } from '../../vocabulary/ids.ts';
import type { MachineDeps } from './core.ts';
import type { DroppedChange } from './dropped-changes.ts';
import type { Tip } from './tips.ts';

export const OPEN_REWINDS_KEY = 'gossip.open_rewinds';

export interface OpenRewind {
  readonly context: Pick<AppendContext, 'actor' | 'correlationId'>;
  readonly record: EventData['history.rewound'];
  readonly changes: readonly DroppedChange[];
  readonly restrictions: readonly AnyEvent[];
  /** The history that replaces the dropped one. Its only holder may be locked out. */
  readonly kept: readonly AnyEvent[];
}

export function createOpenRewinds(machine: MachineDeps) {
  const { clock, identity, log, random, report, views } = machine;
  const self = identity.peerId;
  let open: readonly OpenRewind[] = JSON.parse(log.meta.get(OPEN_REWINDS_KEY) || '[]');
  const textWith = (rewind: OpenRewind): string => JSON.stringify([...open, rewind]);

  function store(next: readonly OpenRewind[]): void {
    log.meta.set(OPEN_REWINDS_KEY, JSON.stringify(next));
    open = next;
  }

  const recorded = (): readonly Tip[] =>
    log
      .read({ origin: self, stream: 'config', types: ['history.rewound'] })
      .flatMap((event) =>
        event.type === 'history.rewound' && event.origin === self ? event.data.abandons : [],
      );

  function finish(rewind: OpenRewind): void {
    const { context, record, changes, restrictions } = rewind;
    // The agent may have ended between the append and the next line.
    if (!recorded().some(({ hash }) => hash === record.abandons[0]?.hash)) {
      const at = {
        ...context,
        now: clock.now(),
        localPeer: self,
        ids: createIds(machine),
        fraction: () => random.fraction(),
        fence: undefined,
      };
      const entity = 'history';
      const records: AnyNewEvent[] = [
        { type: 'history.rewound', entity, data: record },
        ...changes.map((data) => ({ type: 'history.change_dropped', entity, data }) as const),
      ];
      log.append([...records, ...decideRepeats(views, restrictions, at)], context);
    }
    store(open.filter((one) => one !== rewind));
  }

  return {
    textWith,
    recorded,
    list: (): readonly OpenRewind[] => open,
    add: (rewind: OpenRewind): void => store([...open, rewind]),
    /** Whether a peer or a credential has a right that an open rewind is about to take away again. */
    locksOut: (id: string): boolean =>
      open.some(({ restrictions }) =>
        restrictions.some(({ type, entity }) => {
          if (entity !== id) return false;
          if (type === 'peer.limited') return !isLimited(views, id as PeerId);
          if (type === 'peer.removed') return views.peers.get(id as PeerId)?.membership !== 'removed';
          return type.startsWith('credential.');
        }),
      ),
    /** To be called only while this host may sign. */
    finish(): void {
      try {
        for (const rewind of open) finish(rewind);
      } catch (error) {
        report('warn', 'could not record the rewind', { reason: String(error) });
      }
    },
  };
}

export type OpenRewinds = ReturnType<typeof createOpenRewinds>;
