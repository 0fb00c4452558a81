import { ArcticError } from '../../src/vocabulary/errors.ts';
import type { ArcticEvent } from '../envelope.ts';

/** Deeper than any event; bounds the stack a hostile document can use. */
const MAX_DEPTH = 32;

/**
 * RFC 8785 canonical JSON. Stricter than JSON.stringify: what has no faithful JSON form (NaN, lone surrogates, class
 * instances, functions, bigint) is refused with INVALID_REQUEST and a pointer to it instead of being bent into one.
 */
export function canonicalJson(value: unknown): string {
  const text = written(value, 0);
  // JSON.stringify escapes an unpaired surrogate as \udxxx. A text may also spell that out itself, so this only asks for a look.
  if (text === undefined || text.includes('\\ud')) assertJson(value, '', 0);
  if (text === undefined) throw refusal('', 'has no JSON form');
  return text;
}

/** What parsing the canonical JSON of a value gives, for a value that `canonicalJson` took: a copy nobody else holds. */
export function parsedCopy(value: unknown): unknown {
  // JSON has no negative zero.
  if (typeof value === 'number') return value + 0;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(parsedCopy);
  const fields = value as Readonly<Record<string, unknown>>;
  const copy: Record<string, unknown> = {};
  for (const key of sortedKeys(value)) {
    const item = fields[key];
    if (item === undefined) continue;
    if (key !== '__proto__') copy[key] = parsedCopy(item);
    // An assignment would set the prototype.
    else Object.defineProperty(copy, key, { ...OWN_FIELD, value: parsedCopy(item) });
  }
  return copy;
}

const OWN_FIELD = { writable: true, enumerable: true, configurable: true };

/** In one walk, for an append cannot afford two; undefined for what `assertJson` refuses, unpaired surrogates excepted. */
function written(value: unknown, depth: number): string | undefined {
  switch (typeof value) {
    case 'string':
      return JSON.stringify(value);
    case 'number':
      return Number.isFinite(value) ? JSON.stringify(value) : undefined;
    case 'boolean':
      return value ? 'true' : 'false';
    case 'object':
      if (value === null) return 'null';
      if (depth >= MAX_DEPTH) return undefined;
      return Array.isArray(value) ? writtenList(value, depth + 1) : writtenObject(value, depth + 1);
    default:
      return undefined;
  }
}

function writtenList(list: readonly unknown[], depth: number): string | undefined {
  let text = '';
  for (let i = 0; i < list.length; i += 1) {
    const item = written(list[i], depth);
    if (item === undefined) return undefined;
    text += i === 0 ? item : `,${item}`;
  }
  return `[${text}]`;
}

function writtenObject(object: object, depth: number): string | undefined {
  const prototype = Object.getPrototypeOf(object);
  if (prototype !== Object.prototype && prototype !== null) return undefined;
  const fields = object as Readonly<Record<string, unknown>>;
  let text = '';
  for (const key of sortedKeys(object)) {
    const item = fields[key];
    if (item === undefined) continue;
    const value = written(item, depth);
    if (value === undefined) return undefined;
    text += `${text === '' ? '' : ','}${JSON.stringify(key)}:${value}`;
  }
  return `{${text}}`;
}

/** More are left to the built-in sort. */
const SORTED_BY_HAND = 16;

/** By UTF-16 code units, as RFC 8785 (3.2.3) wants it; by insertion, for to enter the built-in sort costs more than a few keys. */
function sortedKeys(object: object): readonly string[] {
  const keys = Object.keys(object);
  if (keys.length > SORTED_BY_HAND) return keys.sort();
  for (let i = 1; i < keys.length; i += 1) {
    const key = keys[i] ?? '';
    let at = i;
    for (; at > 0; at -= 1) {
      const before = keys[at - 1] ?? '';
      if (before <= key) break;
      keys[at] = before;
    }
    keys[at] = key;
  }
  return keys;
}

function assertJson(value: unknown, pointer: string, depth: number): void {
  switch (typeof value) {
    case 'string':
      if (!value.isWellFormed()) throw refusal(pointer, 'holds an unpaired surrogate');
      return;
    case 'number':
      if (!Number.isFinite(value)) throw refusal(pointer, `is ${value}, which JSON cannot carry`);
      return;
    case 'boolean':
      return;
    case 'object':
      break;
    default:
      throw refusal(pointer, `is a ${typeof value}, which JSON cannot carry`);
  }
  if (value === null) return;
  if (depth >= MAX_DEPTH) throw refusal(pointer, `is nested deeper than ${MAX_DEPTH} levels`);
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i += 1) assertJson(value[i], `${pointer}/${i}`, depth + 1);
    return;
  }
  const prototype = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype && prototype !== null) throw refusal(pointer, 'is not a plain object');
  for (const [key, item] of Object.entries(value)) {
    // An absent optional field.
    if (item === undefined) continue;
    const at = `${pointer}/${key.replaceAll('~', '~0').replaceAll('/', '~1')}`;
    if (!key.isWellFormed()) throw refusal(at, 'has an unpaired surrogate in its name');
    // JSON data has no behaviour.
    if (typeof item === 'function') throw refusal(at, 'is a function, which JSON cannot carry');
    assertJson(item, at, depth + 1);
  }
}

const refusal = (pointer: string, what: string) =>
  new ArcticError(
    'INVALID_REQUEST',
    `cannot write canonical JSON: ${pointer === '' ? 'the value' : pointer} ${what}`,
    [{ pointer, message: what }],
  );

/** What the hash of an event covers: the envelope without `position`, `hash` and `signature`. */
export type HashedFields = Omit<ArcticEvent, 'position' | 'hash' | 'signature' | 'data' | 'type'> & {
  readonly type: string;
};

/**
 * The canonical JSON of an event's hashed fields, given the canonical JSON of its data. The keys stand here in RFC 8785
 * order, so nothing has to be sorted or walked; a property test holds this equal to `canonicalJson` of the whole.
 */
export function eventPreimage(event: HashedFields, dataText: string): string {
  const { actor } = event;
  return (
    `{"actor":{"address":${quoted(actor.address)},"id":${quoted(actor.id)},"kind":"${actor.kind}"}` +
    `,"correlation_id":${JSON.stringify(event.correlation_id)}` +
    `,"data":${dataText}` +
    `,"entity":${JSON.stringify(event.entity)}` +
    `,"hlc":${JSON.stringify(event.hlc)}` +
    `,"id":${JSON.stringify(event.id)}` +
    `,"origin":${JSON.stringify(event.origin)}` +
    `,"prev_hash":${JSON.stringify(event.prev_hash)}` +
    `,"seq":${event.seq}` +
    `,"stream":"${event.stream}"` +
    `,"type":${JSON.stringify(event.type)}` +
    `,"version":${event.version}}`
  );
}

const quoted = (text: string | null): string => (text === null ? 'null' : JSON.stringify(text));
