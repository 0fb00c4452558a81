/** The agent decides a plan's changes, and tells their effect on traffic. Before there is a cluster, the same code runs here. */

import type { Networks } from '../../projections/effect/effect.ts';
import type { PlanAnswer, PlanBody } from '../../src/api/schemas/changes.ts';
import { emptyViews, NO_HOST, planning } from '../../src/commands/plan.ts';
import { atOnce } from '../../src/scheduling/slices.ts';
import { ADDED_PEER_SETTINGS } from '../../src/vocabulary/peer-settings.ts';
import { changedIn } from '../../src/vocabulary/setting.ts';
import type { Client } from '../client/client.ts';
import { entriesOf } from '../effect/entries.ts';
import { parameterOf } from '../effect/preview.ts';
import { Failure, Refusal } from '../failure.ts';
import { changesBody } from './changes-body.ts';
import type { ClusterState } from './cluster-state.ts';
import { inFileWords } from './outcome.ts';
import type { Plan } from './plan.ts';
import { type ChangeStep, isChange, stepsOf } from './steps.ts';

function bodyOf({ members }: ClusterState, plan: Plan): PlanBody {
  const arrivals = plan.changes
    .flatMap((change) => (change.kind === 'peer' && change.action === 'add' ? change.peer : []))
    .map((peer, at): ChangeStep & { kind: 'update peer' } => ({
      kind: 'update peer',
      peer: peer.name,
      id: `peer_${String(at).padStart(26, '0')}`,
      body: { ...changedIn(ADDED_PEER_SETTINGS, peer), ...(peer.role && { role: peer.role }) },
    }));
  const steps = [...arrivals, ...stepsOf(plan, '').filter(isChange)];
  return {
    joining: arrivals.map(({ id, peer }) => ({ id, name: peer })),
    ...changesBody(steps, new Map(members.map(({ name, id }) => [name, id])), plan.covers ?? []),
  } as PlanBody;
}

async function ask(client: Client, body: PlanBody): Promise<PlanAnswer> {
  const entries = entriesOf(client);
  const answer = await entries.withNetworks((networks: Networks) =>
    client.post('/v1/plan', { query: { networks: parameterOf(networks) }, body }),
  );
  return answer.effect ? { effect: await entries.withUsage(answer.effect) } : answer;
}

/**
 * A plan that the agent would refuse, or cannot check, gets a warning in place of the effect.
 * @param client undefined while there is no cluster
 */
export async function withEffect(
  client: Client | undefined,
  state: ClusterState,
  plan: Plan,
  now: number,
): Promise<Plan> {
  const body = bodyOf(state, plan);
  const warned = (text: string): Plan => ({ ...plan, warnings: [...plan.warnings, text] });
  try {
    const { effect, refusal } =
      client && plan.changes.length > 0
        ? await ask(client, body)
        : atOnce(planning(emptyViews(), body, { ...NO_HOST, now }, new Map()));
    if (effect) return { ...plan, effect };
    const { code = '', message = '' } = refusal ?? {};
    const reason = inFileWords(message);
    // The first host may know better, because it can declare its own networks.
    if (client === undefined) return warned(`the first peer may refuse this plan: ${reason}`);
    return {
      ...warned(`the agent would refuse this plan: ${reason}`),
      refusal: new Refusal(400, code, `${reason}. Nothing was changed.`),
    };
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return warned(`the effect on traffic is unknown: ${inFileWords(error.message)}`);
  }
}
