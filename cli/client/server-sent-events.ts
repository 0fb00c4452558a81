import { createParser } from 'eventsource-parser';

/** One event of a `text/event-stream` (WHATWG HTML, section 9.2). */
export interface ServerSentEvent {
  readonly id: string | undefined;
  readonly type: string;
  readonly data: string;
}

/** Takes a stream of bytes apart. Comments (heartbeats) are skipped; a block that the end cuts off is dropped. */
export async function* readServerSentEvents(
  bytes: AsyncIterable<Uint8Array>,
): AsyncGenerator<ServerSentEvent> {
  const decoder = new TextDecoder();
  const events: ServerSentEvent[] = [];
  let id: string | undefined;
  const parser = createParser({
    onEvent(message) {
      id = message.id ?? id;
      events.push({ id, type: message.event ?? 'message', data: message.data });
    },
  });
  for await (const chunk of bytes) {
    parser.feed(decoder.decode(chunk, { stream: true }));
    yield* events.splice(0);
  }
}
