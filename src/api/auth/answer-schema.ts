/** Checks the answers of other members against the API's schemas. */
import type { TSchema } from 'typebox';
import { Compile, type Validator } from 'typebox/compile';

/**
 * Every required field must be there, and unknown fields may be. `strict`, for a limited member, also demands known words and real
 * times. Full members are upgraded first, so their answers may have the words of a later release.
 */
function loosened(schema: object, strict: boolean): object {
  const all: Readonly<Record<string, unknown>> = { ...schema };
  const inner = (one: unknown): object => loosened(Object(one), strict);
  const { properties, patternProperties, items, anyOf, allOf } = all;
  const each = (fields: unknown) =>
    Object.fromEntries(Object.entries(Object(fields)).map(([name, field]) => [name, inner(field)]));
  const kept = ['type', 'required', ...(strict ? ['const', 'enum', 'format'] : [])].filter(
    (key) => key in all,
  );
  return {
    ...Object.fromEntries(kept.map((key) => [key, all[key]])),
    ...(properties !== undefined && { properties: each(properties) }),
    ...(patternProperties !== undefined && { patternProperties: each(patternProperties) }),
    ...(items !== undefined && !Array.isArray(items) && { items: inner(items) }),
    ...(Array.isArray(anyOf) && { anyOf: anyOf.map(inner) }),
    ...(Array.isArray(allOf) && { allOf: allOf.map(inner) }),
  };
}

const compiled = { strict: new WeakMap<TSchema, Validator>(), loose: new WeakMap<TSchema, Validator>() };

export function fitsSchema(schema: TSchema, value: unknown, strict: boolean): boolean {
  const known = compiled[strict ? 'strict' : 'loose'];
  const check = known.get(schema) ?? Compile(loosened(schema, strict) as TSchema);
  known.set(schema, check);
  return check.Check(value);
}
