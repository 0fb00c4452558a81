import { cancelledRules } from '../../projections/access/cancelled.ts';
import { outdatedEnforcers } from '../../projections/access/enforcers.ts';
import type { Views } from '../../projections/views.ts';
import type { AccessFacts } from '../health/facts.ts';
import { ruleText } from '../vocabulary/text/access-text.ts';

export function accessFacts(views: Views): AccessFacts {
  if (views.accessRules().length === 0) return { tooOld: [], cancelled: [] };
  return {
    tooOld: outdatedEnforcers(views).flatMap(({ name, agent_version }) => (agent_version ? name : [])),
    cancelled: cancelledRules(views).map(({ deny, by }) => ({
      id: deny.id,
      text: ruleText(deny, views.sites().nameOf),
      by: by.map(({ id }) => id),
    })),
  };
}
