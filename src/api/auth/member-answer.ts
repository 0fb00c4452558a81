/**
 * Another member's answer is input. The agent that forwarded the request checks it here, for the command line, the console and every
 * other client. A full member may change the whole cluster anyway, so its large answers and its streams pass as they are.
 */
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import type { FastifyRequest } from 'fastify';
import { type TSchema, Type } from 'typebox';
import type { Dispatcher } from 'undici';
import type { PeerView } from '../../../projections/views.ts';
import { inSlices, nextSlice } from '../../scheduling/slices.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { exceededJsonLimit } from '../../vocabulary/json-limits.ts';
import type { ApiContext } from '../context.ts';
import { ListedEvent } from '../schemas/events.ts';
import { LineTest } from '../schemas/line-test.ts';
import { operationOf } from '../schemas/operations.ts';
import { fitsSchema } from './answer-schema.ts';
import { checkMetrics, MAX_METRICS_BYTES } from './member-metrics.ts';
import { keepOwnEnd, withoutControls } from './own-end.ts';

type Headers = Record<string, string | string[]>;

export interface MemberAnswer {
  readonly status: number;
  readonly headers: Headers;
  /** NaN if the member did not state it. */
  readonly length: number;
  readonly body: Dispatcher.ResponseData['body'];
}

const MIB = 1_048_576;
/** Of JSON. A service with 50,000 routes has 10 MB and 600,000 values. */
const MAX_JSON_BYTES = 16 * MIB;
const MAX_VALUES = 1_000_000;
/** Of one server-sent event, and of the answers of a full member that are checked. */
const MAX_SMALL_BYTES = MIB;
/** Of an export. */
const MAX_STREAM_BYTES = 2_048 * MIB;
/** For all of a JSON answer, and for the silence of a stream. An event stream sends a keepalive every 15 s. */
export const ANSWER_TIMEOUT_MS = 60_000;
/** A line test sends its head at once, and its result minutes later. */
const TEST_TIMEOUT_MS = 600_000;

/** A limited member sets no cookie, redirect or policy in the name of this agent. */
const PASSED_HEADERS =
  /^(content-(type|disposition)|etag|vary|retry-after|allow|www-authenticate|x-accel-buffering)$/;
const Refusal = Type.Object({ error: Type.String(), code: Type.Optional(Type.String()) });
const AnyObject = Type.Object({});

class BadAnswer extends Error {}

export const isScrape = ({
  routeOptions: { url },
}: {
  readonly routeOptions: { readonly url: string | undefined };
}): boolean => url === '/metrics' || url === '/v1/peers/:id/metrics';

/** The answer as the caller gets it. Throws UNAVAILABLE for one that is not an agent's. */
export async function checkAnswer(
  context: ApiContext,
  peer: PeerView,
  request: FastifyRequest,
  answer: MemberAnswer,
): Promise<{ readonly headers: Headers; readonly body: Readable | string }> {
  try {
    return await checked(context, peer, request, answer);
  } catch (cause) {
    answer.body.on('error', () => {}).destroy();
    const why = cause instanceof BadAnswer ? cause.message : 'was cut off, or is too large';
    throw new ArcticError(
      'UNAVAILABLE',
      `the response from ${peer.name} was discarded: it ${why}. Run the command on that host, and check its agent.`,
      [],
      { cause },
    );
  }
}

async function checked(context: ApiContext, peer: PeerView, request: FastifyRequest, answer: MemberAnswer) {
  const isLimited = peer.role !== undefined;
  const { status, body } = answer;
  const operation = operationOf(request.method, request.routeOptions.url ?? '');
  const type = String(answer.headers['content-type']).split(';')[0] ?? '';
  const isJson = type === 'application/json';
  const isEmpty = request.method === 'HEAD' || status === 204 || status === 304;
  const isPacked = answer.headers['content-encoding'] !== undefined;
  const isSmall = !isPacked && answer.length <= MAX_SMALL_BYTES;
  if (!isLimited && (isEmpty || !isJson || !isSmall)) return answer;

  const headers = Object.fromEntries(
    Object.entries(answer.headers).filter(([name]) => !isLimited || PASSED_HEADERS.test(name)),
  );
  if (isPacked && !isScrape(request))
    throw new BadAnswer('is compressed, although the request did not allow that');
  if (isEmpty) return { headers, body: '' };
  const told = operation?.answers[status];
  const media = told && ('content' in told ? told.content : { 'application/json': { schema: told } });
  const schema: TSchema | undefined = status >= 400 && !told && isJson ? Refusal : media?.[type]?.schema;
  if (schema === undefined && !isLimited) return answer;
  if (schema === undefined) throw new BadAnswer(`has an unexpected status (${status}) or media type`);

  async function clean(text: string, against: TSchema): Promise<string> {
    const excess = exceededJsonLimit(text, MAX_VALUES);
    if (excess !== undefined) throw new BadAnswer(excess);
    const plain = withoutControls(text, isLimited);
    await nextSlice();
    const value = parse(plain);
    await nextSlice();
    if (!fitsSchema(against, value, isLimited)) throw new BadAnswer('does not match the API schema');
    if (!isLimited) return plain;
    await inSlices(keepOwnEnd(value, peer, { log: context.log, nameOf: context.directory.nameOf }));
    return JSON.stringify(value);
  }

  async function cleanMetrics(bytes: Buffer): Promise<string> {
    const plain = isPacked ? await promisify(gunzip)(bytes, { maxOutputLength: MAX_METRICS_BYTES }) : bytes;
    const result = await inSlices(checkMetrics(plain.toString(), peer.id, context));
    if ('fault' in result) throw new BadAnswer(result.fault);
    // Another version of the format would have Prometheus read the text in another way.
    headers['content-type'] = context.registry.contentType;
    return result.text;
  }

  if (!isJson && !isScrape(request)) {
    const isOfEvents = request.routeOptions.url === '/v1/events';
    const pieces =
      type === 'text/event-stream'
        ? eventsOf(body, (data, name) => clean(data, isOfEvents ? ListedEvent : schemaOfTest(name)))
        : textOf(body);
    return { headers, body: Readable.from(pieces, { objectMode: false }) };
  }
  const limitMs = operation?.id === 'testLine' ? TEST_TIMEOUT_MS : ANSWER_TIMEOUT_MS;
  const cancel = context.clock.after(limitMs, () =>
    body.destroy(new BadAnswer(`took over ${limitMs / 1_000} s`)),
  );
  // All answers of one member together, because a stranger can have some requests forwarded too.
  const holding = context.heldBytes.begin({ key: `responses from ${peer.id}`, stranger: false });
  try {
    const chunks: Buffer[] = [];
    const maxBytes = isJson ? MAX_JSON_BYTES : MAX_METRICS_BYTES;
    let size = 0;
    for await (const chunk of body) {
      size += chunk.length;
      if (size > maxBytes) throw new BadAnswer(`is larger than ${maxBytes / MIB} MiB`);
      if (isLimited) holding.grow(size);
      chunks.push(chunk);
      // A sender of single bytes must not fill the heap with buffers.
      if (chunks.length > 4_096) chunks.push(Buffer.concat(chunks.splice(0)));
    }
    const bytes = Buffer.concat(chunks);
    return { headers, body: await (isJson ? clean(bytes.toString(), schema) : cleanMetrics(bytes)) };
  } finally {
    cancel();
    holding.end();
  }
}

const schemaOfTest = (event: string | undefined): TSchema =>
  event === 'result' ? LineTest : event === 'error' ? Refusal : AnyObject;

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new BadAnswer('is not JSON');
  }
}

/** An export. JSON escapes the control characters of ASCII, so those are never signed. A name may have any other, which must stay. */
async function* textOf(body: AsyncIterable<Buffer>): AsyncGenerator<string> {
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  let size = 0;
  for await (const chunk of body) {
    size += chunk.length;
    if (size > MAX_STREAM_BYTES) throw new BadAnswer('is too large');
    yield decoder.decode(chunk, { stream: true }).replaceAll(/[^\P{Cc}\r\n\x7f-\x9f]/gu, '\ufffd');
  }
}

/** Writes each server-sent event anew from its checked parts. A bad one ends the stream. */
async function* eventsOf(
  body: AsyncIterable<Buffer>,
  clean: (data: string, name: string | undefined) => Promise<string>,
): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of body) {
    const blocks = (rest + decoder.decode(chunk, { stream: true })).split('\n\n');
    rest = blocks.pop() ?? '';
    if (rest.length > MAX_SMALL_BYTES) throw new BadAnswer('has too large an event');
    // The caller learns at once that it is connected.
    if (blocks.length === 0) yield '\n';
    for (const block of blocks) {
      const data = /^data: ([^\n]*)/m.exec(block)?.[1];
      const fields = block
        .split('\n')
        .filter((line) => /^(id: \d{1,15}|event: [\w.]{1,64}|retry: 1000)$/.test(line));
      const name = fields.find((line) => line.startsWith('event: '))?.slice(7);
      yield [...fields, data === undefined ? ':' : `data: ${await clean(data, name)}`, '\n'].join('\n');
    }
  }
}
