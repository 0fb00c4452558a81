/** The hosts that wait for admission, in words. */
import type { Answer } from '../answers.ts';

export type WaitingHost = Answer<'GET /v1/waiting-hosts'>['hosts'][number];

export const waitingHostText = ({ id, name, address, macs, lans }: WaitingHost): string =>
  `${id} (${name}) at ${address}, MAC ${macs[0] ?? 'unknown'}, LAN ${lans.join(' ') || 'unknown'}`;
