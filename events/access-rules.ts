/** The event types that begin and end an access rule. */

export const RULE_ADDED = ['access.rule_added', 'access.extended_rule_added'] as const;
export const RULE_ENDED = [
  'access.rule_deleted',
  'access.extended_rule_deleted',
  'access.rule_expired',
] as const;

const isOneOf =
  <Type extends string>(types: readonly Type[]) =>
  <Event extends { readonly type: string }>(event: Event): event is Extract<Event, { readonly type: Type }> =>
    types.includes(event.type as Type);

export const addsRule = isOneOf(RULE_ADDED);
export const endsRule = isOneOf(RULE_ENDED);
