import { Type } from 'typebox';
import { AccessActionField, AccessEndsField } from '../../../events/catalogue/access.ts';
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
    reason: Nullable(Type.String()),
    created_at: Nullable(Time),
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

const Ends = Type.Array(Type.String({ minLength: 1, maxLength: 64, examples: ['10.1.5.0/24'] }), {
  maxItems: 1_000,
  description: 'Up to 64 sites by name or ID, networks, addresses, `all`, `branches` and `internet`.',
});
export const AccessRuleBody = Type.Object(
  {
    action: AccessActionField,
    from: Ends,
    to: Ends,
    protocol: Type.Optional(Nullable(ProtocolField)),
    ports: Type.Optional(Ports),
    reason: Type.Optional(Nullable(Type.String({ maxLength: MAX_REASON }))),
  },
  strict,
);
export const AccessRuleName = Type.String({
  pattern: '^([1-9][0-9]{0,14}|rule_[0-9A-HJKMNP-TV-Z]{26})$',
  description: 'The number or the key of an access rule.',
  examples: ['1'],
});
export const AccessRuleParams = Type.Object({ id: AccessRuleName }, strict);
