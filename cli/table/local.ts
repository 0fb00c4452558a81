import type { Argument, Group } from '../command.ts';

const CLUSTER: Argument = {
  name: 'CLUSTER',
  required: true,
  summary: 'ID or name of a cluster in the CLI configuration.',
  completes: 'cluster',
};

export const HEALTH: Group = {
  name: 'health',
  summary: 'Check whether an agent is alive and ready.',
  commands: [
    {
      name: 'health',
      summary: 'Check that an agent is alive; exit code 0 if it is.',
      flags: [
        { name: 'readyz', type: 'boolean', summary: 'Show each readiness check.' },
        {
          name: 'exits',
          type: 'boolean',
          summary:
            'Run the readiness checks, and also check the services whose entry is this agent. The command fails if any of those services is bypassed or cannot reach an exit.',
        },
      ],
      examples: [
        { line: 'arctic health', says: 'check that the agent responds' },
        {
          line: 'arctic health --readyz --url http://10.0.0.2:8080',
          says: 'check that another agent is ready',
        },
      ],
      json: { anyOf: [{ api: 'Health' }, { api: 'Readiness' }] },
      load: async () => (await import('../commands/health.ts')).health,
    },
  ],
};

export const DOCTOR: Group = {
  name: 'doctor',
  summary: 'Find problems and suggest fixes.',
  commands: [
    {
      name: 'doctor',
      summary: 'Check host, kernel, ports, clock, peers, license, database and drift.',
      description:
        'Checks this host and its agent, and suggests a fix for each problem. The command also works ' +
        "while the agent is down. To see the problems that another host's agent reports, use --url. The " +
        'exit code is 1 if there is a critical problem, and 0 otherwise.',
      flags: [
        { name: 'full', type: 'boolean', summary: 'Verify every event of the log, not only the newest.' },
        {
          name: 'details',
          type: 'boolean',
          summary: 'Show every finding, also for the peers and services that make up a site.',
        },
      ],
      examples: [
        { line: 'arctic doctor', says: 'run all checks' },
        { line: 'arctic doctor --json', says: 'for a monitoring script' },
        { line: 'arctic doctor --url http://10.0.0.2:8080', says: 'ask another agent' },
      ],
      json: { schema: 'DOCTOR' },
      load: async () => (await import('../commands/doctor.ts')).doctor,
    },
  ],
};

export const CONFIG: Group = {
  name: 'config',
  summary: "Manage the command line's configuration.",
  commands: [
    {
      name: 'config view',
      actsOn: 'files',
      summary: 'Show the configuration, secrets masked.',
      examples: [{ line: 'arctic config view', says: 'clusters, peers and preferences' }],
      json: { schema: 'CONFIG' },
      load: async () => (await import('../commands/config.ts')).view,
    },
    {
      name: 'config use',
      actsOn: 'files',
      summary: 'Select the cluster that later commands use by default.',
      args: [CLUSTER],
      examples: [{ line: 'arctic config use production', says: 'later commands use this cluster' }],
      json: { schema: 'CURRENT' },
      load: async () => (await import('../commands/config.ts')).use,
    },
    {
      name: 'config rename',
      actsOn: 'files',
      summary: 'Change the name that the CLI on this machine uses for a cluster.',
      args: [CLUSTER, { name: 'NAME', required: true, summary: 'New name.' }],
      examples: [
        {
          line: 'arctic config rename clu_01JD0000000000000000000000 production',
          says: 'use a memorable name',
        },
      ],
      json: { schema: 'RENAMED' },
      load: async () => (await import('../commands/config.ts')).rename,
    },
    {
      name: 'config delete-peer',
      actsOn: 'this host',
      summary: 'Remove a peer from the CLI configuration, but not from the cluster.',
      args: [
        {
          name: 'PEER',
          required: true,
          summary: 'Peer of the current cluster, by id or name.',
          completes: 'peer',
        },
      ],
      examples: [
        { line: 'arctic config delete-peer paris --yes', says: "stop trying this peer's addresses" },
      ],
      json: { schema: 'DELETED_PEER' },
      load: async () => (await import('../commands/config.ts')).deletePeer,
    },
  ],
};

export const COMPLETION: Group = {
  name: 'completion',
  summary: 'Completion for bash, zsh and fish.',
  commands: [
    {
      name: 'completion',
      actsOn: 'files',
      summary: 'Print the completion script for a shell.',
      args: [
        {
          name: 'SHELL',
          required: true,
          summary: 'bash, zsh or fish.',
          choices: ['bash', 'zsh', 'fish'],
          completes: 'shell',
        },
      ],
      examples: [
        { line: 'source <(arctic completion bash)', says: 'in ~/.bashrc' },
        {
          line: 'arctic completion fish > ~/.config/fish/completions/arctic.fish',
          says: 'for fish',
        },
      ],
      standalone: true,
      json: { none: 'a script for the shell' },
      load: async () => (await import('../commands/completion.ts')).completion,
    },
  ],
};

export const VERSION: Group = {
  name: 'version',
  summary: 'Show the version of this CLI.',
  commands: [
    {
      name: 'version',
      actsOn: 'this host',
      summary: 'Print the version.',
      examples: [{ line: 'arctic version', says: 'the versions of Arctic, Node.js, OpenSSL and SQLite' }],
      standalone: true,
      json: { schema: 'VERSION' },
      load: async () => (await import('../commands/version.ts')).version,
    },
  ],
};
