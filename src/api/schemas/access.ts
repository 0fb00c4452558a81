import { Type } from 'typebox';
import { AccessActionField, AccessEndsField, AccessLimits } from '../../../events/catalogue/access.ts';
import { MAX_REASON } from '../../../events/catalogue/change.ts';
import { ProtocolField } from '../../../events/catalogue/route.ts';
import { Nullable, strict, Time } from './fields.ts';

const Ports = Nullable(Type.String({ maxLength: 1_000, examples: ['22,8000-8100'] }), {
  description: 'Destination ports. Without a protocol they are those of TCP and UDP.',
});
const Names = Type.Array(Type.String(), { description: 'The same list, with the names of the sites.' });

export const AccessRule = Type.Object(
  {
    id: Nullable(Type.Integer({ minimum: 1 }), {
      description: 'The number of the rule. Null for the rule that `branches_reach: hub` stands for.',
    }),
    key: Type.String({ description: 'Never changes.', examples: ['rule_01JD0000000000000000000000'] }),
    action: AccessActionField,
    from: AccessEndsField,
    to: AccessEndsField,
    from_names: Names,
    to_names: Names,
    protocol: Nullable(ProtocolField),
    ports: Ports,
    ...AccessLimits,
    reason: Nullable(Type.String()),
    created_at: Nullable(Time),
  },
  strict,
);
export const AddedAccessRule = Type.Object(
  {
    ...AccessRule.properties,
    overridden_by: Type.Optional(
      Type.Array(Type.Integer(), {
        description: 'Of a `deny`: the `allow` rules that keep a part of its traffic open.',
      }),
    ),
  },
  strict,
);
export const AccessRules = Type.Object({ rules: Type.Array(AccessRule) }, strict);

const use = {
  connections: Type.Integer({
    minimum: 0,
    description: 'The new connections that the rule has allowed or denied.',
  }),
  last_used_at: Nullable(Time),
};
export const AccessRulesUsage = Type.Object(
  { rules: Type.Array(Type.Object({ key: Type.String({ maxLength: 64 }), ...use }, strict)) },
  strict,
);
export const AccessRuleWithUsage = Type.Object(
  { ...AccessRule.properties, ...use, hosts_without_counts: Type.Array(Type.String()) },
  strict,
);

const Text = (maxLength: number) => Type.String({ maxLength });
export const AccessLogEntry = Type.Object(
  {
    rule_key: Text(64),
    rule_id: Nullable(Type.Integer({ minimum: 1 })),
    rule: Type.With(Text(20_000), { description: 'The rule in words.' }),
    log_only: Type.Boolean({ description: 'The connections passed, and the rule would have refused them.' }),
    client: Text(45),
    client_site: Nullable(Text(200)),
    server: Nullable(Text(45), {
      description: 'Null, like the protocol and the port, in the entry that counts the rest of a scan.',
    }),
    server_site: Nullable(Text(200)),
    protocol: Nullable(Type.Integer(), { description: 'The number of the IP protocol.' }),
    port: Nullable(Type.Integer()),
    connections: Type.Integer({
      minimum: 1,
      description: 'Since `first_at`. Each refused datagram counts as one.',
    }),
    first_at: Time,
    last_at: Time,
    is_allowed_now: Type.Boolean({ description: 'No present rule refuses or logs this traffic.' }),
  },
  strict,
);
export const AccessLog = Type.Object(
  { entries: Type.Array(AccessLogEntry, { description: 'The newest first.' }) },
  strict,
);

const Ends = Type.Array(Type.String({ minLength: 1, maxLength: 200, examples: ['10.1.5.0/24'] }), {
  maxItems: 1_000,
  description: 'Up to 64 sites by name or ID, groups, networks, addresses, `all`, `branches` and `internet`.',
});
export const AccessRuleBody = Type.Object(
  {
    action: AccessActionField,
    from: Ends,
    to: Ends,
    protocol: Type.Optional(Nullable(ProtocolField)),
    ports: Type.Optional(Ports),
    log_only: Type.Optional(
      Type.Boolean({ description: 'Refuse nothing, and log what the rule would refuse.' }),
    ),
    expires: Type.Optional(
      Type.String({
        maxLength: 64,
        description: 'A time, which is UTC unless it has a zone, or a duration from now.',
        examples: ['2h'],
      }),
    ),
    reason: Type.Optional(Nullable(Type.String({ maxLength: MAX_REASON }))),
  },
  strict,
);
export const AccessRuleName = Type.String({
  pattern: '^([1-9][0-9]{0,14}|rule_[0-9A-HJKMNP-TV-Z]{26})$',
  description: 'The number or the key of an access rule.',
  examples: ['1'],
});
export const NewAccessRuleBody = Type.Object(
  {
    ...AccessRuleBody.properties,
    replaces: Type.Optional(
      Type.With(AccessRuleName, { description: 'This rule is deleted in the same step.' }),
    ),
  },
  strict,
);
export const AccessRuleParams = Type.Object({ id: AccessRuleName }, strict);
