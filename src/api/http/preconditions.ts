/** The headers by which a client makes a change conditional or repeatable, or explains it. */

import { createHash, type Hash } from 'node:crypto';
import type { FastifyRequest } from 'fastify';
import { decodeReason, REASON_HEADER } from '../../../events/explanation.ts';
import type { CommandRequest } from '../../commands/execute.ts';
import { isPause, type Work } from '../../scheduling/slices.ts';
import { badHeader } from './refusal.ts';

const hash = (data: string | Float64Array): string => createHash('sha256').update(data).digest('hex');

const isNested = (value: unknown): value is object => typeof value === 'object' && value !== null;

/** Hashes a JSON value, whatever the order of its keys. */
function* feeding(into: Hash, value: object): Work {
  const names = Array.isArray(value) ? undefined : Object.keys(value).sort();
  const items: readonly unknown[] = names?.map((name) => Reflect.get(value, name)) ?? Object.values(value);
  into.update(JSON.stringify([names, items.map((item) => (isNested(item) ? [] : item))]));
  for (const [index, item] of items.entries()) {
    if (isNested(item)) yield* feeding(into, item);
    if (isPause(index)) yield;
  }
}

/** A key is bound to the caller and the whole request, so it never returns the result of another client or another change. */
export function* idempotencyOf(
  request: FastifyRequest,
  caller: readonly unknown[],
): Work<Pick<CommandRequest, 'idempotencyKey' | 'formerKey' | 'exclusivePrefix'>> {
  const key = request.headers['idempotency-key'];
  if (key === undefined) return {};
  if (typeof key !== 'string' || !/^[\x21-\x7e]{1,200}$/.test(key))
    throw badHeader('Idempotency-Key', 'must be 1 to 200 printable characters');
  const target = [...caller, request.method, request.url.split('?')[0]];
  const body = request.body ?? null;
  const prefix = `${hash(JSON.stringify([...target, key]))}:`;
  const content = createHash('sha256');
  yield* feeding(content, [body]);
  return {
    idempotencyKey: prefix + content.digest('hex'),
    formerKey: hash(JSON.stringify([...target, body, key])),
    // The IETF draft quotes the key and forbids its reuse. A bare key may be reused.
    exclusivePrefix: /^".+"$/.test(key) ? prefix : undefined,
  };
}

/** Reads If-Match. A tag is a version, followed by `parts` where the entity has parts with their own versions. */
export function expectedOf(
  { headers }: FastifyRequest,
  entity: string | undefined,
  parts: string,
): CommandRequest['expected'] {
  if (entity === undefined) return undefined;
  // Only an entity that does not exist meets this condition, and no PUT creates one.
  if (headers['if-none-match'] === '*') return { entity, versions: [0] };
  const header = headers['if-match'];
  if (header === undefined || header === '*') return undefined;
  const versions = header.split(',').flatMap((tag) => {
    const [, version, seen = parts] = /^(?:W\/)?"?(\d{1,15})(\.\d+)?"?$/.exec(tag.trim()) ?? [];
    if (version === undefined) throw badHeader('If-Match', 'must list versions, as the ETag gave them');
    return seen === parts ? [Number(version)] : [];
  });
  return { entity, versions };
}

/** The end of an ETag that changes whenever one of the parts does; empty without parts. The id of a part is never reused. */
export function partsTag(parts: readonly { readonly id: number; readonly version: number }[]): string {
  const numbers = new Float64Array(2 * parts.length);
  parts.forEach(({ id, version }, at) => {
    numbers[2 * at] = id;
    numbers[2 * at + 1] = version;
  });
  return parts.length === 0 ? '' : `.${Number.parseInt(hash(numbers).slice(0, 10), 16)}`;
}

export function fenceOf({ headers }: FastifyRequest): number | undefined {
  const header = headers['x-arctic-fence'];
  if (header === undefined) return undefined;
  if (typeof header !== 'string' || !/^[1-9]\d{0,14}$/.test(header))
    throw badHeader('X-Arctic-Fence', 'must be the fence number of the lock');
  return Number(header);
}

export function givenReason({ headers }: FastifyRequest): string | undefined {
  const checked = decodeReason(String(headers[REASON_HEADER] ?? ''));
  if ('fault' in checked) throw badHeader('X-Arctic-Reason', checked.fault);
  return checked.reason;
}
