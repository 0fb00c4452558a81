import type { Answer, ItemOf } from '../../cli/answers.ts';

export type Network = Answer<'GET /v1/timeline/state'>;
export type Site = ItemOf<Network['sites']>;
export type SiteMap = NonNullable<Network['site_map']>;
export type Service = ItemOf<Network['services']>;
export type Summary = Answer<'GET /v1/timeline'>;
export type LogEvent = ItemOf<Answer<'GET /v1/timeline/events'>['events']>;
export type Change = ItemOf<Answer<'GET /v1/timeline/difference'>['changes']>;
export type Observation = ItemOf<Answer<'GET /v1/timeline/observations'>['observations']>;
export type Observations = ReadonlyMap<string, Observation>;
export type Samples = Answer<'GET /v1/traffic/samples'>;
