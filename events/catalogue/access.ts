import { Type } from 'typebox';
import { ACCESS_ACTIONS, ACCESS_GROUPS, MAX_ACCESS_ENDS } from '../../src/vocabulary/access.ts';
import { MAX_REASON } from './change.ts';
import { RouteChoiceSet } from './route.ts';

const strict = { additionalProperties: false } as const;
const { protocol, ports } = RouteChoiceSet.properties;

export const AccessActionField = Type.Enum([...ACCESS_ACTIONS]);
export const AccessEndsField = Type.Array(
  Type.String({
    pattern: `^(${ACCESS_GROUPS.join('|')}|site_[0-9A-HJKMNP-TV-Z]{26}|[0-9a-f.:]{2,39}/[0-9]{1,3})$`,
    examples: ['10.1.5.0/24'],
  }),
  {
    minItems: 1,
    maxItems: MAX_ACCESS_ENDS,
    description: 'Site IDs, networks, `all`, `branches` and `internet`.',
  },
);

const terms = { action: AccessActionField, from: AccessEndsField, to: AccessEndsField, protocol, ports };

/** The entity is the rule's key. A rule never changes, so concurrent changes never add up to a rule that nobody wrote. */
export const AccessRuleAdded = Type.Object(
  {
    number: Type.Integer({ minimum: 1 }),
    ...terms,
    reason: Type.Union([Type.String({ minLength: 1, maxLength: MAX_REASON }), Type.Null()]),
  },
  strict,
);

/** It repeats the terms, so that it says by itself whether it gives access or takes it away. */
export const AccessRuleDeleted = Type.Object(terms, strict);
