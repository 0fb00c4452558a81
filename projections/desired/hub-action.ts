/**
 * Decides what a hub does with traffic from another service that matches one of its own routes. The agent asks for each connection
 * (src/desired-state/hub.ts), the verdict for regions (verdict/transit.ts) and the effect of a change for sets of flows. Pure.
 */
export interface HubMatch {
  /** The route's exit is the peer that sent the traffic. Two sites may have wide routes to each other. */
  readonly leadsBack: boolean;
  /** The route is a catch-all that takes no traffic from other services (hub-networks.ts). */
  readonly isKept: boolean;
  readonly on_failure: 'direct' | 'reject';
}

export function hubAction({ leadsBack, isKept, on_failure }: HubMatch) {
  if (leadsBack) return 'leads_back';
  if (!isKept) return 'forwarded';
  return on_failure === 'reject' ? 'refused' : 'kept';
}

/** The hub hands the traffic to its own network, as an ordinary exit does. */
export const isDeliveredAtHub = (match: HubMatch): boolean =>
  ['leads_back', 'kept'].includes(hubAction(match));
