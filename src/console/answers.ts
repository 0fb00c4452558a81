import type { Answer, ItemOf } from '../../cli/answers.ts';

export type Network = Answer<'GET /v1/timeline/state'>;
export type Site = ItemOf<Network['sites']>;
export type SiteMap = NonNullable<Network['site_map']>;
export type Service = ItemOf<Network['services']>;
export type Summary = Answer<'GET /v1/timeline'>;
export type LogEvent = ItemOf<Answer<'GET /v1/timeline/events'>['events']>;
export type Change = ItemOf<Answer<'GET /v1/timeline/difference'>['changes']>;
export type State = Answer<'GET /v1/status'>;
export type Member = ItemOf<State['members']>;
export type Uplink = ItemOf<Member['uplinks']>;
export type ServiceState = ItemOf<State['services']>;
export type Past = Answer<'GET /v1/history/cluster'>;
export type Samples = Answer<'GET /v1/traffic/samples'>;
