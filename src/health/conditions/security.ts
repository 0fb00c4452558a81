/** Notes for a security review of the installation. They change no exit code. */
import { asRoot } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import { of } from './of-facts.ts';

/** The last day with security fixes, by major version: https://github.com/nodejs/Release#release-schedule */
const NODE_END_OF_LIFE: Readonly<Record<string, string>> = {
  26: '2029-04-30',
};

export const SECURITY_CONDITIONS: readonly Condition[] = [
  {
    code: 'node-end-of-life',
    severity: 'info',
    area: 'installation',
    summary: 'The version of Node.js that runs the agent no longer gets security fixes.',
    detect: of('node', ({ version, isBundled }, { now }) => {
      const end = NODE_END_OF_LIFE[/\d+/.exec(version)?.[0] ?? ''];
      if (end === undefined || now <= Date.parse(`${end}T23:59:59Z`)) return undefined;
      return {
        text: `Node.js ${version} reached its end of life on ${end}, and no longer gets security fixes.`,
        steps: [
          isBundled
            ? asRoot(
                'Install a newer release of Arctic, which includes its own Node.js.',
                'arctic agent upgrade FILE',
              )
            : asRoot(
                "Install Arctic's package, or rebuild Arctic with a supported version of Node.js. Then switch the agent to the new installation.",
                'arctic agent upgrade',
              ),
        ],
      };
    }),
  },
  {
    code: 'unit-runs-as-root',
    severity: 'info',
    area: 'installation',
    summary: 'The systemd unit runs the agent as root instead of a dedicated user.',
    detect: of(
      'install',
      ({ asRoot: root }) =>
        root && {
          text: `the unit runs the agent as root${root.obstacle === undefined ? '' : `, because ${root.obstacle}`}.`,
          steps: [
            asRoot(
              `${root.obstacle === undefined ? 'Give' : 'Fix that, then give'} the agent its own user.`,
              'arctic agent upgrade',
            ),
          ],
        },
    ),
  },
];
