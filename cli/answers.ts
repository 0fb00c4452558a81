/** The types of the API's answers, derived from the schemas of its operations. */
import type { Static, TSchema } from 'typebox';
import type { DryRunAnswer } from '../src/api/schemas/effect.ts';
import type { OPERATIONS } from '../src/api/schemas/operations.ts';

type Operations = typeof OPERATIONS;

/** A path with its parameters as TypeScript types a template string. */
type Template<Path> = Path extends `${infer Head}/:${infer Rest}`
  ? `${Head}/${string}${Rest extends `${string}/${infer Tail}` ? Template<`/${Tail}`> : ''}`
  : Path;

/** The operation that a request calls. The comparison goes both ways, because a parameter also matches slashes. */
type Called<Request> = {
  [Name in keyof Operations]: Request extends Template<Name>
    ? Template<Name> extends Request
      ? Name
      : never
    : never;
}[keyof Operations];

export type Immutable<T> = T extends object ? { readonly [Key in keyof T]: Immutable<T[Key]> } : T;

type Body<Schema> = Schema extends { readonly content: infer Media }
  ? Media extends { readonly 'application/json': { readonly schema: infer Json } }
    ? Body<Json>
    : never
  : Schema extends TSchema
    ? Static<Schema>
    : never;

export type Answer<Name extends keyof Operations> = Name extends unknown
  ? Immutable<Body<Operations[Name]['answers'][keyof Operations[Name]['answers']]>>
  : never;

/** The answer to a method and path as a command writes them; `unknown` where they name no operation. */
export type AnswerTo<Request extends string> = [Called<Request>] extends [never]
  ? unknown
  : Answer<Called<Request>>;

export type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never;

export type Peer = Answer<'GET /v1/peers/:id'>;
export type Service = Answer<'GET /v1/services/:id'>;
export type BriefService = Omit<Service, 'routes'>;
export type Route = ItemOf<Service['routes']>;
export type License = Answer<'GET /v1/license'>;
export type ClusterStatus = Answer<'GET /v1/cluster/status'>;
export type ListedEvent = ItemOf<Answer<'GET /v1/events'>['events']>;
/** The query decides which of its two forms `GET /v1/replay` answers with. */
export type Replayed = Extract<Answer<'GET /v1/replay'>, { state: unknown }>;
export type StateCompared = Exclude<Answer<'GET /v1/replay'>, Replayed>;
export type DryRun = Static<typeof DryRunAnswer>;
