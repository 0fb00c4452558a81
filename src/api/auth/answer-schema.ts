/** The schemas of answers, loosened so that the answers of older and newer agents fit. */
import type { TSchema } from 'typebox';
import { Compile, type Validator } from 'typebox/compile';

/**
 * `strict`, for a limited member: every required field is there, with a known word and a real time. Such a member runs 1.7 or later,
 * so a field that was added since is optional in its schema. Otherwise only the types of the present fields are checked, because an
 * agent since 1.4 may answer. Both allow unknown fields.
 */
function loosened(schema: object, strict: boolean): object {
  const all: Readonly<Record<string, unknown>> = { ...schema };
  const inner = (one: unknown): object => loosened(Object(one), strict);
  const { type, properties, patternProperties, items, anyOf, allOf } = all;
  const each = (fields: unknown) =>
    Object.fromEntries(Object.entries(Object(fields)).map(([name, field]) => [name, inner(field)]));
  const kept = ['type', ...(strict ? ['const', 'enum', 'format', 'required'] : [])].filter(
    (key) => key in all,
  );
  return {
    ...Object.fromEntries(kept.map((key) => [key, all[key]])),
    // An older agent may have a fraction where a newer one rounds.
    ...(type === 'integer' && { type: 'number' }),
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
