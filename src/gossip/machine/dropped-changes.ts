/** The events of a dropped history in words, as a rewind shows and records them. */
import { MAX_CHANGE_TEXT } from '../../../events/catalogue/rewind.ts';
import type { EventData } from '../../../events/catalogue.ts';
import type { AnyEvent } from '../../../events/envelope.ts';
import { isExplanation, reasonIn } from '../../../events/explanation.ts';
import { checkForm } from '../../../events/gate/gate.ts';
import { actorName, type NameOf } from '../../../events/text/describe.ts';
import { tellEvent } from '../../../events/text/narration.ts';
import { namesIn } from '../../../projections/names.ts';
import { isoTime, timeOf } from '../../vocabulary/time/hlc.ts';
import type { MachineDeps } from './core.ts';

export type DroppedChange = EventData['history.change_dropped'];

const nameIn = ({ data }: AnyEvent): string | undefined =>
  'name' in data && typeof data.name === 'string' ? data.name : undefined;

/** A reason belongs to its changes, and a pin to its removal, so neither is listed. */
export function droppedChanges(
  { views, log }: Pick<MachineDeps, 'views' | 'log'>,
  history: readonly AnyEvent[],
  repeated: ReadonlySet<AnyEvent>,
): readonly DroppedChange[] {
  const current = namesIn(views);
  const given = new Map(history.flatMap((event) => (nameIn(event) ? [[event.entity, nameIn(event)]] : [])));
  const deleted = (entity: string) =>
    log.read({ entity, types: ['service.created'], limit: 1 }).map(nameIn)[0];
  const nameOf: NameOf = (id) =>
    current(id) ?? given.get(id) ?? (id.startsWith('svc_') ? deleted(id) : undefined);
  let explanation: Parameters<typeof reasonIn>[0];
  return history.flatMap((event) => {
    if (isExplanation(event)) explanation = event;
    if (isExplanation(event) || event.type === 'peer.history_pinned') return [];
    const reason = reasonIn(explanation, event);
    return {
      text: [...tellEvent(checkForm(event), nameOf)].slice(0, MAX_CHANGE_TEXT / 2).join(''),
      time: isoTime(timeOf(event.hlc)),
      actor: actorName(event.actor, nameOf),
      ...(reason !== undefined && { reason }),
      repeated: repeated.has(event),
      type: event.type,
      entity: event.entity,
      seq: event.seq,
      hash: event.hash,
    };
  });
}
