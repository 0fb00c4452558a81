import { cancelledRules } from '../../projections/access/cancelled.ts';
import type { Views } from '../../projections/views.ts';
import type { AccessFacts } from '../health/facts.ts';
import { ruleText } from '../vocabulary/text/access-text.ts';

export function accessFacts(views: Views, areFlowsHidden = false): AccessFacts {
  if (views.accessRules().length === 0) return { cancelled: [] };
  return {
    ...(areFlowsHidden && { endsNoFlows: true }),
    cancelled: cancelledRules(views).map(({ deny, by }) => ({
      id: deny.id,
      text: ruleText(deny, views.sites().nameOf),
      by: by.map(({ id }) => id),
    })),
  };
}
