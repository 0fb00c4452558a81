import { Type } from 'typebox';
import * as named from '../schemas/named.ts';

type Json = Readonly<Record<string, unknown>>;

/** Rewrites schemas for the document: a named object becomes a reference, and `shared` collects its definition. */
export function createSchemaWriter() {
  const names = new Map(
    Object.entries(named).flatMap(([name, schema]) =>
      Type.IsObject(schema) ? [[JSON.stringify(schema), name] as const] : [],
    ),
  );
  const shared: Record<string, Json> = {};

  const inline = (schema: object): Json =>
    asEnum(Object.fromEntries(Object.entries(schema).map(([key, value]) => [key, write(value)])));

  function write(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map(write);
    const name = 'properties' in value ? names.get(JSON.stringify(value)) : undefined;
    if (name === undefined) return inline(value);
    shared[name] ??= inline(value);
    return { $ref: `#/components/schemas/${name}` };
  }

  return { shared, write, inline };
}

export type SchemaWriter = ReturnType<typeof createSchemaWriter>;

/** Generators turn `enum` into an enumeration, and a union of constants into a class for each. */
function asEnum(schema: Json): Json {
  const { anyOf, ...rest } = schema;
  if (!Array.isArray(anyOf) || !anyOf.every((one) => typeof one.const === 'string')) return schema;
  const meanings = anyOf
    .filter((one) => one.description)
    .map((one) => `- \`${one.const}\`: ${one.description}`);
  const description = [rest['description'] ?? [], meanings].flat().join('\n');
  return {
    ...rest,
    type: 'string',
    enum: anyOf.map((one) => one.const),
    ...(description && { description }),
  };
}
