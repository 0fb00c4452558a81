/** Steps that several conditions share. */
import { asFullMember, asOperator, asRoot, on, type Step } from '../vocabulary/remedy.ts';
import { shellWord } from '../vocabulary/text/shell-word.ts';
import type { Advice } from './contract.ts';
import type { ServiceFacts } from './facts.ts';

export const CONTAINER_HOST = "the container's host";

const control = (text: string, verb: string): Advice => ({
  ...asRoot(text, `systemctl ${verb} arctic`),
  inContainer: `docker compose ${verb}`,
});

export const START = control('Start the agent.', 'start');
export const STOP = control('Stop the agent.', 'stop');
export const RESTART = control('Restart the agent.', 'restart');

export const SYNC_CLOCK = asRoot('Turn on NTP.', 'timedatectl set-ntp true');

export const readLog = (text: string, pattern?: string): Advice => ({
  ...asRoot(text, `journalctl -u arctic ${pattern === undefined ? '-n 50' : `| grep ${pattern}`}`),
  inContainer: `docker compose logs ${pattern === undefined ? '--tail 50' : `| grep ${pattern}`}`,
});

export const doctorOn = (host: string): Step => on(host, asRoot('Check for problems.', 'arctic doctor'));

/** A limited member keeps the address for itself, so every member may run this. */
export const setAddress = (peer: string, address?: string): string =>
  `arctic peers update ${shellWord(peer)} --address ${address === undefined ? 'HOST:PORT' : shellWord(address)}`;

export const lastResort = (one: Step): Advice => ({ ...one, isLastResort: true });

/** A limited member may change only the unlocked services that enter at it. */
export const changeService = (
  { fromHere, isLocked }: Pick<ServiceFacts, 'fromHere' | 'isLocked'>,
  text: string,
  command: string,
): Advice =>
  fromHere && !isLocked ? { ...asOperator(text, command), isForwarded: true } : asFullMember(text, command);

export const LARGER_LICENSE = asFullMember(
  'Or install a license with a higher limit.',
  'arctic license install FILE',
);

export const FREE_A_NODE: readonly Step[] = [
  asFullMember('Remove a peer that you no longer use.', 'arctic peers delete PEER'),
  LARGER_LICENSE,
];
