/** The OpenAPI 3.1 document: requests as their routes validate them, and the rest from the table of operations. */
import { STATUS_CODES } from 'node:http';
import type { RouteOptions } from 'fastify';
import { type TSchema, Type } from 'typebox';
import { SCOPES } from '../../commands/scopes.ts';
import { ERRORS } from '../../vocabulary/errors.ts';
import { type App, emptyBody } from '../context.ts';
import { pathPrefix } from '../http/proxy.ts';
import { readOnlyFields } from '../http/write-back.ts';
import { ErrorAnswer } from '../schemas/fields.ts';
import { TokenError } from '../schemas/oauth.ts';
import type { MediaAnswer, Operation } from '../schemas/operation.ts';
import { EXAMPLES } from './examples.ts';
import { ANSWER_HEADERS, answerHeaders, REQUEST_HEADERS } from './headers.ts';
import { createSchemaWriter, type SchemaWriter } from './schemas.ts';

export interface Described {
  readonly method: string;
  readonly route: RouteOptions;
  readonly operation: Operation;
}

const REFUSALS = [
  ...Object.entries(ERRORS),
  [
    'INVALID_REQUEST',
    { status: 415, meaning: 'The body has an unsupported media type or encoding.' },
  ] as const,
];
const STATUSES = [...new Set(REFUSALS.map(([, { status }]) => status))];
const ONLY_OF_CHANGES = [409, 413, 415];
const TEXT = { type: 'string' };

const ref = (kind: string, name: string) => ({ $ref: `#/components/${kind}/${name}` });
const mapValues = <From, To>(from: Readonly<Record<string, From>>, map: (value: From, key: string) => To) =>
  Object.fromEntries(Object.entries(from).map(([key, value]) => [key, map(value, key)]));
const headersOf = (names: readonly string[]) =>
  Object.fromEntries(names.map((name) => [name, ref('headers', name)]));
const tagOf = (url: string): string =>
  /^\/v1\/([^/]+)/.exec(url)?.[1] ?? (url.startsWith('/.well-known') ? 'oauth' : 'health');

export function openApiEndpoints(app: App, version: string, described: readonly Described[]): void {
  // Anybody may ask, so all share one copy of this large text. Only a trusted proxy gives another prefix.
  let last: { readonly prefix: string; readonly json: Buffer } | undefined;
  app.get('/v1/openapi.json', { schema: { hide: true } }, (request, reply) => {
    const prefix = pathPrefix(request);
    if (last?.prefix !== prefix) {
      const document = describeApi(version, described);
      const components = { ...document.components, securitySchemes: securitySchemes(prefix) };
      const json = JSON.stringify({ ...document, servers: [{ url: prefix || '/' }], components });
      last = { prefix, json: Buffer.from(json) };
    }
    return reply.type('application/json; charset=utf-8').send(last.json);
  });
}

function securitySchemes(prefix: string) {
  const scopes = Object.fromEntries(
    SCOPES.map((scope) => {
      const [noun, verb] = scope.split('.');
      return [
        scope,
        verb === undefined ? 'Every operation' : `${verb === 'read' ? 'Read' : 'Change'} ${noun}`,
      ];
    }),
  );
  return {
    oauth2: {
      type: 'oauth2',
      flows: { clientCredentials: { tokenUrl: `${prefix}/v1/oauth/token`, scopes } },
    },
    recovery: {
      type: 'apiKey',
      in: 'header',
      name: 'X-Arctic-Recovery',
      description: "The host's recovery token. Each use is recorded.",
    },
  };
}

function describeApi(version: string, described: readonly Described[]) {
  const schemas = createSchemaWriter();
  const paths: Record<string, object> = {};
  const tags: Record<string, string> = {};
  for (const one of described) {
    const path = one.route.url.replaceAll(/:(\w+)/g, '{$1}');
    paths[path] = { ...paths[path], [one.method.toLowerCase()]: describeOperation(one, schemas) };
    tags[tagOf(path)] = `${tags[tagOf(path)] ?? ''} ${one.operation.summary}.`.trim();
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Arctic',
      description:
        'Operator API of the Arctic agent. Every member of a cluster accepts the same credentials.',
      version,
      license: { name: 'Apache 2.0', identifier: 'Apache-2.0' },
    },
    tags: Object.entries(tags).map(([name, description]) => ({ name, description })),
    paths,
    components: {
      schemas: schemas.shared,
      parameters: mapValues(REQUEST_HEADERS, ({ description, example }, name) => ({
        name,
        in: 'header',
        description,
        example,
        schema: TEXT,
      })),
      headers: mapValues(ANSWER_HEADERS, (description) => ({ description, schema: TEXT })),
      responses: Object.fromEntries(
        STATUSES.map((status) => [`Error${status}`, describeRefusal(status, schemas.write(ErrorAnswer))]),
      ),
    },
  };
}

const describeRefusal = (status: number, schema: unknown) => ({
  description: REFUSALS.filter(([, row]) => row.status === status)
    .map(([code, { meaning }]) => `\`${code}\`: ${meaning}`)
    .join('\n\n'),
  headers: headersOf(answerHeaders(status)),
  content: { 'application/json': { schema } },
});

function describeOperation(described: Described, schemas: SchemaWriter) {
  const { method, route, operation } = described;
  const { id, summary, scope } = operation;
  const refusals = STATUSES.filter((status) => method !== 'GET' || !ONLY_OF_CHANGES.includes(status)).map(
    (status) => [
      status,
      id === 'createToken'
        ? describeRefusal(status, schemas.write(TokenError))
        : ref('responses', `Error${status}`),
    ],
  );
  const answers = { ...operation.answers, ...(method === 'GET' && { 304: Type.Null() }) };
  return {
    operationId: id,
    summary,
    tags: [tagOf(route.url)],
    security: scope === 'none' ? [] : [{ oauth2: scope === 'any' ? [] : [scope] }, { recovery: [] }],
    parameters: [
      ...describeParameters('path', route.schema?.params, schemas),
      ...describeParameters('query', route.schema?.querystring, schemas),
      ...Object.entries(REQUEST_HEADERS)
        .filter(([, { takenBy }]) => takenBy(method, operation))
        .map(([name]) => ref('parameters', name)),
    ],
    requestBody: describeBody(described, schemas),
    responses: {
      ...Object.fromEntries(refusals),
      ...mapValues<TSchema | MediaAnswer, object>(answers, (answer, status) => ({
        description: STATUS_CODES[status],
        headers: headersOf(answerHeaders(Number(status), method, id)),
        content: Type.IsNull(answer)
          ? undefined
          : schemas.write('content' in answer ? answer.content : { 'application/json': { schema: answer } }),
      })),
    },
  };
}

function describeParameters(place: 'path' | 'query', all: unknown, schemas: SchemaWriter) {
  return Object.entries(Type.IsObject(all) ? all.properties : {}).map(([name, one]) => {
    const { description, ...schema } = schemas.inline(one);
    return { name, in: place, required: !Type.IsOptional(one), description, schema };
  });
}

function describeBody({ route, operation }: Described, schemas: SchemaWriter) {
  const { body, consumes = 'application/json' } = route.schema ?? {};
  if (!Type.IsSchema(body)) return undefined;
  const ignored = mapValues(readOnlyFields(route, operation), () => ({ readOnly: true }));
  const schema = schemas.inline(
    Type.IsObject(body) ? { ...body, properties: { ...body.properties, ...ignored } } : body,
  );
  return {
    required: route.preValidation !== emptyBody,
    content: { [consumes]: { schema, example: EXAMPLES[operation.id] } },
  };
}
