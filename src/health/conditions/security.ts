/** Notes for a security review of the installation. They change no exit code. */
import type { Condition } from '../contract.ts';

/** The last day with security fixes, by major version: https://github.com/nodejs/Release#release-schedule */
const NODE_END_OF_LIFE: Readonly<Record<string, string>> = {
  20: '2026-04-30',
  21: '2024-06-01',
  22: '2027-04-30',
  23: '2025-06-01',
  24: '2028-04-30',
  25: '2026-06-01',
  26: '2029-04-30',
};

export const SECURITY_CONDITIONS: readonly Condition[] = [
  {
    code: 'node-end-of-life',
    severity: 'info',
    area: 'installation',
    summary: 'Node.js gets no more security fixes.',
    symptoms: [],
    dependsOn: [],
    detect: ({ node, now }) => {
      if (node === undefined) return undefined;
      const end = NODE_END_OF_LIFE[/\d+/.exec(node.version)?.[0] ?? ''];
      if (end === undefined || now <= Date.parse(`${end}T23:59:59Z`)) return [];
      return [
        {
          text: `Node.js ${node.version} reached its end of life on ${end}, and gets no more security fixes.`,
          remedy: node.isBundled
            ? "Install a newer release of Arctic, which brings its own Node.js: 'arctic agent upgrade FILE'."
            : "Install Arctic's package. Or build Arctic again with a maintained Node.js, and run its 'arctic agent upgrade'.",
        },
      ];
    },
  },
  {
    code: 'unit-runs-as-root',
    severity: 'info',
    area: 'installation',
    summary: 'The unit runs the agent as root.',
    symptoms: [],
    dependsOn: ['unit-missing', 'unit-of-other-program'],
    detect: ({ install }) => {
      if (install?.asRoot === undefined) return install && [];
      const { obstacle } = install.asRoot;
      return [
        {
          text: `the unit runs the agent as root${obstacle === undefined ? '' : `, because ${obstacle}`}.`,
          remedy: `${obstacle === undefined ? 'Run' : 'Change that, and run'} 'arctic agent upgrade', which gives the agent a user of its own.`,
        },
      ];
    },
  },
];
