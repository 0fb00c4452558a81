import { Type } from 'typebox';
import { ACCESS_ACTIONS, ACCESS_GROUPS, GROUP_NAME, MAX_ACCESS_ENDS } from '../../src/vocabulary/access.ts';
import { MAX_REASON } from './change.ts';
import { RouteChoiceSet } from './route.ts';

const strict = { additionalProperties: false } as const;
const { protocol, ports } = RouteChoiceSet.properties;

const endsOf = (forms: readonly string[], description: string) =>
  Type.Array(
    Type.String({
      pattern: `^(${[...ACCESS_GROUPS, 'site_[0-9A-HJKMNP-TV-Z]{26}', '[0-9a-f.:]{2,39}/[0-9]{1,3}', ...forms].join('|')})$`,
      examples: ['10.1.5.0/24'],
    }),
    { minItems: 1, maxItems: MAX_ACCESS_ENDS, description },
  );

export const AccessActionField = Type.Enum([...ACCESS_ACTIONS]);
export const AccessEndsField = endsOf(
  [`group:${GROUP_NAME}`],
  'Site IDs, networks, `group:NAME`, `all`, `branches` and `internet`.',
);
export const AccessLimits = {
  log_only: Type.Optional(
    Type.Literal(true, {
      description: 'The rule refuses nothing. The access log shows what it would refuse.',
    }),
  ),
  expires_at: Type.Optional(
    Type.String({
      pattern: '^\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d\\.\\d{3}Z$',
      description: 'The rule ends at this time.',
      examples: ['2027-01-31T18:00:00.000Z'],
    }),
  ),
};

const plainEnds = endsOf([], 'Site IDs, networks, `all`, `branches` and `internet`.');
const plain = { action: Type.Enum(['allow', 'deny']), from: plainEnds, to: plainEnds, protocol, ports };
const extended = {
  ...plain,
  action: AccessActionField,
  from: AccessEndsField,
  to: AccessEndsField,
  ...AccessLimits,
};
const number = Type.Integer({ minimum: 1 });
const reason = Type.Union([Type.String({ minLength: 1, maxLength: MAX_REASON }), Type.Null()]);

/** The entity is the rule's key. A rule never changes, so concurrent changes never add up to a rule that nobody wrote. */
export const AccessRuleAdded = Type.Object({ number, ...plain, reason }, strict);

/** It repeats the terms, so that it says by itself whether it gives access or takes it away. */
export const AccessRuleDeleted = Type.Object(plain, strict);

/** The same two for a rule that blocks, names a group, only logs, or expires. */
export const ExtendedRuleAdded = Type.Object({ number, ...extended, reason }, strict);
export const ExtendedRuleEnded = Type.Object(extended, strict);
