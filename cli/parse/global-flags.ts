import type { Command, Flag } from '../command.ts';

/** Every command parses these flags (SPEC section 6). */
export const GLOBAL_FLAGS: readonly Flag[] = [
  { name: 'url', type: 'text', value: 'URL', summary: 'Agent to query, e.g. http://10.0.0.1:8080.' },
  {
    name: 'config',
    type: 'text',
    value: 'FILE',
    summary: 'Configuration file (default $XDG_CONFIG_HOME/arctic/config.yaml).',
    completes: 'file',
  },
  {
    name: 'peer',
    type: 'text',
    value: 'PEER',
    summary: 'Forward the request to this member (id or name).',
    completes: 'peer',
  },
  {
    name: 'output',
    short: 'o',
    type: 'text',
    value: 'FORMAT',
    summary: 'Output format.',
    choices: ['table', 'json', 'yaml'],
  },
  { name: 'json', type: 'boolean', summary: 'Short for --output json.' },
  { name: 'token', type: 'text', value: 'TOKEN', summary: 'Use this access token.' },
  {
    name: 'timeout',
    type: 'text',
    value: 'TIME',
    summary: 'Timeout for each request, e.g. 500ms, 30s, 2m (default 30s).',
  },
  { name: 'debug', type: 'boolean', summary: 'Log each request to stderr.' },
  {
    name: 'trace',
    type: 'boolean',
    summary: 'Log each HTTP exchange in full to stderr, with secrets masked.',
  },
  { name: 'yes', short: 'y', type: 'boolean', summary: 'Skip confirmation prompts.' },
  {
    name: 'recovery-token',
    type: 'text',
    value: 'TOKEN',
    summary: "Authenticate with the agent's recovery token, for emergency access without a credential.",
  },
  {
    name: 'recovery-token-file',
    type: 'text',
    value: 'FILE',
    summary: 'Read the recovery token from a file (usually /etc/arctic/recovery.token).',
    completes: 'file',
  },
  { name: 'color', negated: true, type: 'boolean', summary: 'Disable colors.' },
];

const FOR_AN_AGENT = ['url', 'peer', 'token', 'timeout', 'trace', 'recovery-token', 'recovery-token-file'];

/** Whether a global flag has an effect on a command. Help and completion offer only these. */
export const applies = ({ name }: Flag, command: Command): boolean =>
  !command.refuses?.includes(name) &&
  !(command.actsOn !== undefined && FOR_AN_AGENT.includes(name)) &&
  !(command.standalone === true && name === 'config');

/** Flags that mean help wherever they stand. */
export const HELP_FLAG: Flag = {
  name: 'help',
  short: 'h',
  type: 'boolean',
  summary: 'Show help for the command.',
};
