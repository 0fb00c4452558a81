/** The JSON Schema of what every command prints with `--json`, from the declarations in cli/table/. */

import type { TSchema } from 'typebox';
import type { JsonOutput } from '../../cli/output/json-output.ts';
import { GROUPS } from '../../cli/table.ts';
import * as apiSchemas from '../../src/api/schemas/named.ts';
import * as ownSchemas from './outputs/named.ts';

/** JSON Schema as plain data. */
export type Schema = Readonly<Record<string, unknown>>;

const plain = (schema: TSchema): Schema => JSON.parse(JSON.stringify(schema)) as Schema;

function schemaIn(schemas: object, name: string): Schema {
  const found = Object.entries(schemas).find(([one]) => one === name)?.[1];
  if (found === undefined || typeof found !== 'object')
    throw new Error(`no named.ts exports a schema ${name}`);
  return plain(found as TSchema);
}

const apiSchema = (name: string): Schema => schemaIn(apiSchemas, name);

function leaveOut(schema: Schema, fields: readonly string[]): Schema {
  const properties = Object.entries(schema['properties'] as Record<string, unknown>);
  const required = schema['required'] as readonly string[];
  for (const field of fields)
    if (!properties.some(([name]) => name === field))
      throw new Error(`there is no field ${field} to leave out`);
  return {
    ...schema,
    required: required.filter((name) => !fields.includes(name)),
    properties: Object.fromEntries(properties.filter(([name]) => !fields.includes(name))),
  };
}

const arrayOf = (list: boolean | undefined, items: Schema): Schema =>
  list ? { type: 'array', items } : items;

/** Undefined for a command that prints no JSON. */
function resolve(json: JsonOutput): Schema | undefined {
  if ('none' in json) return undefined;
  if ('api' in json) {
    const schema = apiSchema(json.api);
    const one = json.without === undefined ? { $ref: `#/$defs/${json.api}` } : leaveOut(schema, json.without);
    return arrayOf(json.list, one);
  }
  if ('schema' in json) return arrayOf(json.list, schemaIn(ownSchemas, json.schema));
  if ('lines' in json) return resolve(json.lines);
  const parts = json.anyOf.map(resolve);
  const known = parts.flatMap((part) => (part === undefined ? [] : [part]));
  const distinct = new Map(known.map((part) => [JSON.stringify(part), part]));
  return { anyOf: [...distinct.values()] };
}

/** Its name among the definitions: `peers list` is `peers-list`. */
export const definitionOf = (command: string): string => command.replaceAll(' ', '-');

const writesLines = (json: JsonOutput): boolean =>
  'lines' in json || ('anyOf' in json && json.anyOf.some(writesLines));

/** By command, in the order of the help; commands that print no JSON are not in it. */
export function outputSchemas(): ReadonlyMap<string, Schema> {
  const schemas = new Map<string, Schema>();
  for (const { name, json } of GROUPS.flatMap((group) => group.commands)) {
    const schema = resolve(json);
    if (schema === undefined) continue;
    const lines = writesLines(json);
    schemas.set(name, {
      title: `arctic ${name} --json`,
      ...schema,
      ...(lines
        ? { $comment: 'As JSON Lines, a value a line, where the command goes on until it is stopped.' }
        : {}),
    });
  }
  return schemas;
}

/** The types that definitions of commands refer to, by name. */
export function sharedTypes(schemas: ReadonlyMap<string, Schema>): ReadonlyMap<string, Schema> {
  const names = JSON.stringify([...schemas.values()]).matchAll(/"#\/\$defs\/([^"]+)"/g);
  return new Map(
    [...new Set([...names].map(([, name]) => name ?? ''))].sort().map((name) => [name, apiSchema(name)]),
  );
}

/** The published file: one definition a command, and the types they share. */
export function cliSchema(): Schema {
  const schemas = outputSchemas();
  return {
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    $id: 'urn:tillered:arctic:schema:cli:v1',
    title: 'What the commands of Arctic print with --json',
    $defs: Object.fromEntries([
      ...[...schemas].map(([name, schema]) => [definitionOf(name), schema] as const),
      ...sharedTypes(schemas),
    ]),
  };
}
