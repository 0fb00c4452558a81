/** The OpenAPI document and the CLI's JSON Schema call these schemas by their exported names. */
export {
  AccessLog,
  AccessLogEntry,
  AccessRule,
  AccessRules,
  AccessRulesUsage,
  AccessRuleWithUsage,
  AddedAccessRule,
  NewAccessRuleBody as AccessRuleBody,
} from './access.ts';
export * from './changes.ts';
export * from './cluster.ts';
export * from './credentials.ts';
export * from './drift.ts';
export * from './effect.ts';
export * from './events.ts';
export * from './fields.ts';
export * from './health.ts';
export * from './invitations.ts';
export * from './license.ts';
export { LineTest } from './line-test.ts';
export { ClientRate, ClientsNow, Measurement, PastPace, Usage, UsageRow } from './measurements.ts';
export * from './members.ts';
export * from './oauth.ts';
export * from './past.ts';
export * from './peers.ts';
export { Period } from './periods.ts';
export * from './questions.ts';
export * from './reconcilers.ts';
export * from './replay.ts';
export * from './routes.ts';
export * from './services.ts';
export { ConnectSitesBody, JoinSiteBody, Site, SiteBody, Sites, SiteWithWays } from './sites.ts';
export * from './timeline.ts';
export * from './traffic.ts';
