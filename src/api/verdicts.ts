/** Gathers the running agent's facts about its services, and gives the present verdict on each. */

import { exitsOf } from '../../projections/desired/relevant.ts';
import { membershipFacts, planeFacts, reconcilerFacts } from '../../projections/verdict/facts.ts';
import { verdictOn } from '../../projections/verdict/verdict.ts';
import type { ServiceView } from '../../projections/views.ts';
import { absenceOf, isMember } from '../commands/peers.ts';
import type { Path, ServicePaths } from '../desired-state/contract.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { countedFault, localLapse } from '../vocabulary/time/period.ts';
import type { Verdict } from '../vocabulary/verdict.ts';
import type { ApiContext } from './context.ts';
import { deviationsByService } from './traffic/deviations.ts';

export type VerdictContext = Pick<
  ApiContext,
  'views' | 'detours' | 'isClone' | 'guardedAtStart' | 'outcomes' | 'takenNetworks'
> & {
  readonly exits?: Pick<ApiContext['exits'], 'hasJustReturned'>;
  readonly identity: Pick<ApiContext['identity'], 'peerId'>;
  readonly reconcilers: Pick<ApiContext['reconcilers'], 'status' | 'serviceStatus'>;
};

export interface ServiceNow {
  readonly verdict: Verdict;
  readonly status: ReturnType<ApiContext['reconcilers']['serviceStatus']>;
  /** Undefined unless this host is the entry and the service runs. */
  readonly paths: ServicePaths | undefined;
}

const planeOf = ({ exit, skipped, fault, isStandbyOnly }: Path) =>
  planeFacts(exit, skipped, fault && { ...fault, isStandbyOnly: isStandbyOnly === true });

const RETURNING = 'the tunnel is starting again after the outage';

/** The tunnel needs three answers after an outage of the exit, so for some seconds its silence says nothing about the UDP port. */
export const isReturning = (
  { exits }: VerdictContext,
  id: ServiceView['id'],
  { exit, fault }: Path,
): boolean => fault !== null && exits?.hasJustReturned(id, exit) === true;

/** The firewall has completed a pass in this run of the agent, and the tunnel's first pass has ended. */
function hasRules({ reconcilers }: Pick<VerdictContext, 'reconcilers'>): boolean {
  const all = reconcilers.status();
  return (
    all.some((one) => one.name === 'firewall' && one.applied_digest !== null) &&
    !all.some((one) => one.name === 'iptun' && one.applied_digest === null && one.consecutive_failures === 0)
  );
}

/** Reads the facts of the whole host once, so use the result within one tick. */
export function servicesNow(context: VerdictContext): (service: ServiceView) => ServiceNow {
  const { views, identity, reconcilers } = context;
  const isClone = context.isClone();
  const isBare = !hasRules(context);
  const deviations = deviationsByService(context);
  const taken = Map.groupBy(context.takenNetworks?.() ?? [], ({ route }) => route.service_id);

  return (service) => {
    const { id, on_failure, source_peer_id } = service;
    const isEntry = source_peer_id === identity.peerId;
    const [exit = service.target_peer_id] = exitsOf(views, service);
    const absent = [source_peer_id, exit]
      .map((peer) => views.peers.get(peer))
      .find((peer) => !isMember(peer));
    const stop =
      (absent && `${absent.name} ${absenceOf(views, absent)}`) ??
      (isClone ? 'this host is a clone' : undefined);
    const applied = reconcilers.serviceStatus(id);
    const first: Path = { exit, skipped: [], fault: null };
    const paths =
      isEntry && stop === undefined
        ? (context.detours().get(id) ?? { tcp: first, tunnel: first })
        : undefined;
    const isStarting =
      isEntry && isBare && [applied.firewall, applied.iptun].some(({ state }) => state !== 'applied');
    // A pass that fails still applies the guard.
    const guarded = isStarting && applied.firewall.state === 'pending' ? context.guardedAtStart : undefined;
    const tunnel =
      paths?.tunnel.fault && isReturning(context, id, paths.tunnel)
        ? { ...paths.tunnel, fault: { ...paths.tunnel.fault, reason: RETURNING } }
        : paths?.tunnel;
    const verdict = verdictOn({
      on_failure,
      isGuarded: guarded?.has(id) ?? on_failure === 'reject',
      isStarting,
      isClone: isEntry && isClone,
      ...membershipFacts(views, service),
      ...reconcilerFacts(applied),
      planes: paths && tunnel && { tcp: planeOf(paths.tcp), tunnel: planeOf(tunnel) },
      tunnelOutlastsTcp: paths?.tunnel.outlastsTcp,
      counted: deviations.get(id)?.map((one) => countedFault(one, on_failure, isoTime(one.since))),
      local: taken
        .get(id)
        ?.map(({ network }) => ({ ...localLapse({ ...network, on_failure }), since: null })),
    });
    if (stop !== undefined) {
      // A stopped service is not in the desired state, so the reconcilers would call it applied.
      const pending = { state: 'pending', reason: stop } as const;
      return {
        verdict,
        paths,
        status: { network: pending, firewall: pending, tproxy: pending, iptun: pending },
      };
    }
    const blocked = verdict.faults.find(({ cause }) => cause === 'tunnel_blocked');
    const iptun =
      blocked && applied.iptun.state === 'applied'
        ? ({ state: 'pending', reason: blocked.detail } as const)
        : applied.iptun;
    return { verdict, paths, status: { ...applied, iptun } };
  };
}
