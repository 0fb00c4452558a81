/** Names the cause of a dead path by the evidence of the engines and of a visit. Pure. */

import type { PathCause } from '../engines/contract.ts';
import type { PathFaultCode } from '../vocabulary/reasons/path.ts';
import type { FaultCode, Visit } from './contract.ts';

export interface Evidence {
  /** Of the transports that fail. */
  readonly causes: readonly (PathCause | undefined)[];
  readonly visit: Visit | undefined;
  /** Another path to the peer works. */
  readonly isReached: boolean;
  readonly hasStopped: boolean;
  readonly isUnresolved: boolean;
}

/** The causes that an engine proves by itself. */
export function ownCauseOf(causes: Evidence['causes']): PathFaultCode | undefined {
  if (causes.includes('stalled')) return 'stalled';
  if (causes.includes('filtered')) return 'own_filter';
  if (causes.includes('no_route')) return 'no_route';
  return causes.includes('size') ? 'size' : undefined;
}

export function causeOf({ causes, visit, isReached, hasStopped, isUnresolved }: Evidence): PathFaultCode {
  const seen = ownCauseOf(causes);
  // Masquerading also refuses a datagram, if two uplinks have one address and its flow has changed between them.
  if (seen && !(seen === 'own_filter' && visit === 'dropped_here')) return seen;
  if (visit === 'dropped_here') return 'reverse_filter';
  if (visit === 'portal') return 'portal';
  if (hasStopped) return 'agent';
  if (visit === 'answered') return 'filter';
  // The last known address may belong to another host by now.
  if (isUnresolved && !isReached) return 'name';
  if (visit === 'foreign' || causes.includes('foreign')) return 'foreign';
  if (visit === 'refused' || causes.includes('refused')) return isReached ? 'filter' : 'agent';
  return 'silent';
}

/** These causes lie at this host's end, whatever the peer does. */
export const isNear = (code: FaultCode | undefined): boolean =>
  ['stalled', 'own_filter', 'reverse_filter', 'no_route', 'portal'].includes(code ?? '');

/** These causes lie with the peer, and blame no uplink. */
export const isOfPeer = (code: FaultCode | undefined): boolean => code === 'agent' || code === 'name';
