/**
 * The protocol of a line test, one JSON object a line. Each connection begins with the entry's `Hello` and the exit's `Welcome`.
 * Then, by its job:
 * - `probe`: the exit answers each `Question` in order, with `{}` or its `Counters`;
 * - `download`: the exit sends bulk data;
 * - `upload`: the entry sends bulk data, and the exit its `Sample`s.
 */
import { type Static, type TSchema, Type } from 'typebox';
import { Value } from 'typebox/value';
import { BOUNDS } from '../../events/line-test.ts';
import type { Channel } from './channel.ts';

const count = Type.Number({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });

export const Hello = Type.Object({
  test: Type.String({ maxLength: 32 }),
  service: Type.String({ maxLength: 64 }),
  job: Type.Union([Type.Literal('probe'), Type.Literal('download'), Type.Literal('upload')]),
  seconds: Type.Integer(BOUNDS.seconds),
  megabytes: Type.Integer(BOUNDS.megabytes),
});
export type Hello = Static<typeof Hello>;

export const Welcome = Type.Union([
  Type.Object({ congestion: Type.Union([Type.Literal('cubic'), Type.Literal('reno'), Type.Null()]) }),
  Type.Object({ refused: Type.Union([Type.Literal('busy'), Type.Literal('service'), Type.Literal('over')]) }),
]);
export type Welcome = Static<typeof Welcome>;

export const Question = Type.Object({
  counters: Type.Optional(Type.Literal(true)),
  /** The exit begins its half of the call (call.ts). */
  call: Type.Optional(Type.Literal(true)),
});

export const Counters = Type.Object({
  /** The host's monotonic clock. */
  ms: count,
  /** The time that the event loop and each thread of the relay have worked. */
  busyMs: Type.Array(count),
  /** TCP segments with data, of this connection. */
  sent: count,
  resent: count,
  received: count,
});
export type Counters = Static<typeof Counters>;

/** The bytes that have arrived so long after the first. */
export const Sample = Type.Object({ ms: count, bytes: count });
export type Sample = Static<typeof Sample>;

export function checked<Schema extends TSchema>(schema: Schema, message: unknown): Static<Schema> {
  if (!Value.Check(schema, message)) throw new SyntaxError('a message is malformed');
  return message;
}

export const receive = async <Schema extends TSchema>(channel: Channel, schema: Schema) =>
  checked(schema, await channel.message());
