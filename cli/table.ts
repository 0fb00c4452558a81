import type { Command, Flag, Group } from './command.ts';
import { ACCESS } from './table/access.ts';
import { AGENT, BOOTSTRAP } from './table/agent.ts';
import { CLUSTER } from './table/cluster.ts';
import { COMPOSE } from './table/compose.ts';
import { CONSOLE } from './table/console.ts';
import { CREDENTIALS } from './table/credentials.ts';
import { AUDIT, DRIFT, EVENTS, REPLAY } from './table/history.ts';
import { LICENSE } from './table/license.ts';
import { COMPLETION, CONFIG, DOCTOR, HEALTH, VERSION } from './table/local.ts';
import { LOG } from './table/log.ts';
import { LOGIN, LOGOUT } from './table/login.ts';
import { PEERS } from './table/peers.ts';
import { HISTORY, STATUS, WHICH } from './table/questions.ts';
import { BACKUP, DEBUG, RESTORE } from './table/rescue.ts';
import { ROUTES } from './table/routes.ts';
import { SERVICES } from './table/services.ts';
import { SETUP } from './table/setup.ts';
import { SITES } from './table/sites.ts';
import { USAGE } from './table/usage.ts';

const REASON: Flag = {
  name: 'reason',
  type: 'text',
  value: 'TEXT',
  summary: 'Reason for the change, which is recorded in the signed history (default: $ARCTIC_REASON).',
};

const withReasonFlag = (command: Command): Command =>
  command.changes ? { ...command, flags: [...(command.flags ?? []), REASON] } : command;

/** Every command there is, in the order help shows them. */
export const GROUPS: readonly Group[] = [
  SETUP,
  BOOTSTRAP,
  STATUS,
  WHICH,
  HISTORY,
  USAGE,
  CONSOLE,
  SITES,
  ACCESS,
  PEERS,
  SERVICES,
  ROUTES,
  CLUSTER,
  COMPOSE,
  LICENSE,
  CREDENTIALS,
  LOGIN,
  LOGOUT,
  EVENTS,
  REPLAY,
  DRIFT,
  AUDIT,
  LOG,
  DOCTOR,
  DEBUG,
  BACKUP,
  RESTORE,
  HEALTH,
  CONFIG,
  AGENT,
  COMPLETION,
  VERSION,
].map((group) => ({ ...group, commands: group.commands.map(withReasonFlag) }));
