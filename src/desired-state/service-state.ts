import type { PeerId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import { exitsOf } from '../../projections/desired/relevant.ts';
import type { ServiceView, Views } from '../../projections/views.ts';
import { absenceOf, isMember } from '../commands/peers.ts';
import type { Reconcilers } from '../reconcilers/contract.ts';
import type { Detours, Observed, Path, ServiceState } from './contract.ts';
import { isSuspended } from './desired.ts';

export interface ServiceStateDeps {
  readonly clock: Pick<Clock, 'now'>;
  readonly views: Views;
  readonly localPeer: PeerId;
  readonly isClone?: Observed<boolean>;
  readonly reconcilers: Pick<Reconcilers, 'serviceStatus'>;
  readonly detours: Pick<Observed<Detours>, 'current'>;
}

/** A stopped service is not in the desired state, so the reconcilers would call it applied. */
function stopped(reason: string): ServiceState {
  const pending = { state: 'pending', reason } as const;
  return {
    status: { network: pending, firewall: pending, tproxy: pending, iptun: pending },
    paths: undefined,
  };
}

/** Joins membership, the license, the reconcilers' results and the failover into the state of one service. */
export function serviceState(deps: ServiceStateDeps, service: ServiceView): ServiceState {
  const { clock, views, localPeer, reconcilers, detours } = deps;
  const [exit = service.target_peer_id] = exitsOf(views, service);
  const absent = [service.source_peer_id, exit]
    .map((id) => views.peers.get(id))
    .find((peer) => !isMember(peer));
  if (absent !== undefined) return stopped(`${absent.name} ${absenceOf(views, absent)}`);
  if (deps.isClone?.current()) return stopped('this host is a clone');
  if (isSuspended(views, clock.now())) return stopped('the license is suspended');

  const status = reconcilers.serviceStatus(service.id);
  if (service.source_peer_id !== localPeer) return { status, paths: undefined };
  const first: Path = { exit, skipped: [], fault: null };
  const paths = detours.current().get(service.id) ?? { tcp: first, tunnel: first };
  const { fault } = paths.tunnel;
  if (fault === null || paths.tcp.fault !== null || status.iptun.state !== 'applied')
    return { status, paths };
  return { status: { ...status, iptun: { state: 'pending', reason: fault.reason } }, paths };
}
