/** Why a path does not deliver, or only in part. */
import type { Reason } from './reason.ts';

const TEXTS = {
  silent: 'the peer does not respond',
  no_route: 'this host has no route to the peer',
  own_filter: "this host's firewall drops the packets",
  reverse_filter: "this host's firewall drops the peer's packets as they arrive",
  stalled: 'the interface has stopped accepting packets',
  portal: 'a captive portal redirects the connections',
  foreign: "a different server responds at the peer's address",
  filter: "a firewall blocks the agent's ports",
  size: 'small packets pass, but packets of full size do not',
  name: "the peer's name does not resolve",
  agent: "the peer's agent is not running",
  no_udp: 'TCP passes, but UDP does not',
  no_tcp: 'UDP passes, but TCP does not',
} as const;

export type PathFaultCode = keyof typeof TEXTS;
export type PathFault = Reason<PathFaultCode>;

export const pathFault = (code: PathFaultCode): PathFault => ({ code, text: TEXTS[code] });
