/** Steps that several conditions share. */
import { asFullMember, asOperator, asRoot, on, type Step } from '../../events/remedy.ts';
import type { Advice } from './contract.ts';
import type { ServiceFacts } from './facts.ts';

export const RESTART: Advice = {
  ...asRoot('Restart the agent.', 'systemctl restart arctic'),
  inContainer: 'docker compose restart',
};

export const readLog = (text: string, pattern?: string): Advice => ({
  ...asRoot(text, `journalctl -u arctic ${pattern === undefined ? '-n 50' : `| grep ${pattern}`}`),
  inContainer: `docker compose logs ${pattern === undefined ? '--tail 50' : `| grep ${pattern}`}`,
});

export const doctorOn = (host: string): Step => on(host, asRoot('Check for problems.', 'arctic doctor'));

export const upgradeOn = (host: string): Step =>
  on(host, asRoot('Upgrade the agent.', 'arctic agent upgrade'));

export const lastResort = (one: Step): Advice => ({ ...one, isLastResort: true });

/** A limited member may change only the unlocked services that enter at it. */
export const changeService = (
  { fromHere, isLocked }: Pick<ServiceFacts, 'fromHere' | 'isLocked'>,
  text: string,
  command: string,
): Step => (fromHere && !isLocked ? asOperator : asFullMember)(text, command);

export const FREE_A_NODE: readonly Step[] = [
  asFullMember('Remove a peer that you no longer use.', 'arctic peers delete PEER'),
  asFullMember('Or install a license with a higher limit.', 'arctic license install FILE'),
];
