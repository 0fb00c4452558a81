import type { FastifySchemaCompiler } from 'fastify';
import { type TArray, type TSchema, Type } from 'typebox';
import { Compile, type Validator } from 'typebox/compile';
import type { TLocalizedValidationError } from 'typebox/error';
import { Settings } from 'typebox/system';
import { Errors } from 'typebox/value';
import { ArcticError, type ErrorDetail, schemaFaultText, UNKNOWN_FIELD } from '../../vocabulary/errors.ts';

const MAX_DETAILS = 20;
/** TypeBox stops at 8 errors by default, and one fault in a union costs several for each branch. */
const MAX_ERRORS = 50 * MAX_DETAILS;

/**
 * Compiles a TypeBox schema to Fastify's validator. Bodies are taken as they are: nothing is coerced, filled in or
 * dropped. Query and path are text, so there a number or boolean may stand as its digits or word.
 */
export const validatorCompiler: FastifySchemaCompiler<TSchema> = ({ schema, httpPart }) => {
  let check: Validator | undefined;
  return (given: unknown) => {
    // Most operations are never called in a run, and compiling them all would delay the start.
    check ??= Compile(schema);
    const value = httpPart === 'body' ? given : readText(schema, given);
    if (check.Check(value)) return { value };
    const details = faultsOf(schema, value, httpPart === 'body' ? '' : (httpPart ?? ''));
    return {
      error: new ArcticError('INVALID_REQUEST', schemaFaultText(details[0]), details.slice(0, MAX_DETAILS)),
    };
  };
};

const isLongList = (schema: TSchema): schema is TArray =>
  Type.IsArray(schema) && 'maxItems' in schema && Number(schema.maxItems) > 100;

/** The schema without the items of its long lists. */
function outlineOf(schema: TSchema): TSchema {
  if (isLongList(schema)) return { ...schema, items: undefined };
  if (Type.IsUnion(schema)) return { ...schema, anyOf: schema.anyOf.map(outlineOf) };
  if (!Type.IsObject(schema)) return schema;
  const properties = Object.entries(schema.properties).map(([name, field]) => [name, outlineOf(field)]);
  return { ...schema, properties: Object.fromEntries(properties) };
}

const itemChecks = new Map<TSchema, Validator>();

/** TypeBox takes a hundred times as long to explain a value as to check it, so it explains only the faulty items of a long list. */
function faultsOf(schema: TSchema, value: unknown, pointer: string): ErrorDetail[] {
  const details = [...detailsOf(ofIntendedKind(errorsOf(outlineOf(schema), value)), pointer)];
  const fields: Readonly<Record<string, unknown>> = Object(value);
  const isOfKind = (branch: TSchema): boolean =>
    Type.IsObject(branch) &&
    Type.IsLiteral(branch.properties['kind']) &&
    branch.properties['kind'].const === fields['kind'];
  const intended = Type.IsUnion(schema) ? schema.anyOf.find(isOfKind) : schema;
  for (const [name, list] of Type.IsObject(intended) ? Object.entries(intended.properties) : []) {
    const items = fields[name];
    if (!isLongList(list) || !Array.isArray(items)) continue;
    const check = itemChecks.get(list) ?? Compile(list.items);
    itemChecks.set(list, check);
    for (let at = 0; at < items.length && details.length < MAX_DETAILS; at += 1)
      if (!check.Check(items[at]))
        details.push(...faultsOf(list.items, items[at], `${pointer}/${name}/${at}`));
  }
  return details;
}

function errorsOf(schema: TSchema, value: unknown): readonly TLocalizedValidationError[] {
  const { maxErrors } = Settings.Get();
  Settings.Set({ maxErrors: MAX_ERRORS });
  try {
    return Errors(schema, value);
  } finally {
    Settings.Set({ maxErrors });
  }
}

/** In a union of objects with a `kind`, only the branch of the given kind says something useful. */
function ofIntendedKind(errors: readonly TLocalizedValidationError[]): readonly TLocalizedValidationError[] {
  const isWithin = (path: string, outer: string) => `${path}/`.startsWith(`${outer}/`);
  const others = errors
    .filter(({ keyword, instancePath }) => keyword === 'const' && instancePath.endsWith('/kind'))
    .map((error) => ({
      error,
      item: error.instancePath.replace(/\/kind$/, ''),
      branch: error.schemaPath.replace(/\/properties\/kind$/, ''),
    }));
  const intended = errors.filter(
    ({ keyword, instancePath, schemaPath }) =>
      keyword !== 'anyOf' &&
      !others.some(({ item, branch }) => isWithin(instancePath, item) && isWithin(schemaPath, branch)),
  );
  const unknownKinds = others.filter(
    ({ item }) => !intended.some(({ instancePath }) => isWithin(instancePath, item)),
  );
  return [...unknownKinds.map(({ error }) => error), ...intended];
}

function readText(schema: TSchema, given: unknown): unknown {
  if (typeof given !== 'object' || given === null || !('properties' in schema)) return given;
  type Field = { readonly type?: string; readonly anyOf?: readonly Field[] };
  const properties = schema.properties as Readonly<Record<string, Field>>;
  return Object.fromEntries(
    Object.entries(given).map(([name, text]): [string, unknown] => {
      const field = Object.hasOwn(properties, name) ? properties[name] : undefined;
      const may = (type: string) => (field?.anyOf ?? [field]).some((one) => one?.type === type);
      if (typeof text !== 'string') return [name, text];
      if (may('integer') && /^(0|[1-9]\d{0,15})$/.test(text)) return [name, Number(text)];
      if (may('boolean') && (text === 'true' || text === 'false')) return [name, text === 'true'];
      return [name, text];
    }),
  );
}

/** One fault a place, in words: what a union says about each of its branches becomes one sentence. */
function detailsOf(errors: readonly TLocalizedValidationError[], prefix: string): readonly ErrorDetail[] {
  const places = new Map<string, { allowed: string[]; messages: Set<string> }>();
  const at = (pointer: string) => {
    const key = `${prefix}${pointer}`;
    const place = places.get(key) ?? { allowed: [], messages: new Set<string>() };
    places.set(key, place);
    return place;
  };
  for (const error of errors) {
    switch (error.keyword) {
      case 'anyOf':
      case 'additionalProperties':
        break;
      case 'boolean':
        at(error.instancePath).messages.add(UNKNOWN_FIELD);
        break;
      case 'required':
        for (const name of error.params.requiredProperties) {
          at(`${error.instancePath}/${escapePointer(name)}`).messages.add('is required');
        }
        break;
      case 'const':
        at(error.instancePath).allowed.push(String(error.params.allowedValue));
        break;
      case 'minimum':
        at(error.instancePath).messages.add(`must be at least ${error.params.limit}`);
        break;
      case 'maximum':
        at(error.instancePath).messages.add(`must be at most ${error.params.limit}`);
        break;
      case 'minLength':
        at(error.instancePath).messages.add(
          error.params.limit === 1
            ? 'must not be empty'
            : `must have ${error.params.limit} characters or more`,
        );
        break;
      case 'maxLength':
        at(error.instancePath).messages.add(`must have at most ${error.params.limit} characters`);
        break;
      default:
        at(error.instancePath).messages.add(error.message);
    }
  }
  return [...places].map(([pointer, { allowed, messages }]) => {
    const all = [...(allowed.length > 0 ? [`must be one of ${allowed.join(', ')}`] : []), ...messages];
    // A pattern says little to a person, and nothing beside a reason in words.
    const words = all.filter((message) => !message.startsWith('must match pattern'));
    return { pointer, message: (words.length > 0 ? words : all).join(' or ') };
  });
}

const escapePointer = (name: string): string => name.replaceAll('~', '~0').replaceAll('/', '~1');
