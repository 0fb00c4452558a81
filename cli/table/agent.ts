import { SETTING_NAMES } from '../../src/settings.ts';
import type { Flag, Group } from '../command.ts';

const ROOT: Flag = {
  name: 'root',
  type: 'text',
  value: 'DIR',
  summary:
    'Use this directory as the root of the file system, for example to build a machine image. No systemd commands are run.',
  completes: 'directory',
};

export const AGENT: Group = {
  name: 'agent',
  summary: 'Run, install or remove the agent on this host.',
  commands: [
    {
      name: 'agent',
      actsOn: 'this host',
      summary: 'Run the agent in the foreground, as the systemd unit does.',
      description:
        'Runs the agent in the foreground until SIGTERM or SIGINT. It reads its settings from /etc/arctic/arctic.env. ' +
        `These environment variables override that file: ${SETTING_NAMES.join(', ')}. Linux only.`,
      flags: [
        {
          name: 'cleanup',
          type: 'boolean',
          summary:
            "Remove Arctic's kernel state (such as firewall rules and interfaces), then exit. Stop the agent first.",
        },
        {
          name: 'take-back',
          type: 'boolean',
          summary:
            "Make root the owner of the agent's files, then exit. A systemd unit whose agent runs as root does this before each start.",
        },
        {
          name: 'make-certificate',
          type: 'boolean',
          summary:
            "Create api.crt and api.key in CONFIG_DIR unless the certificate exists, then exit. The systemd unit runs this, because its agent can't write there.",
        },
        {
          name: 'load-guard',
          type: 'boolean',
          summary:
            "Load the guard, then exit. The guard is the set of firewall rules that blocks unencrypted traffic for services that are set to 'reject'.",
        },
        {
          name: 'lift-guard',
          type: 'boolean',
          summary:
            "Remove the guard, so that services that are set to 'reject' no longer block unencrypted traffic. Stop the agent first. The agent restores the guard when it starts.",
        },
        {
          name: 'observe-only',
          type: 'boolean',
          summary:
            'Only report where the host differs from the configuration, and change nothing. This is the same as setting OBSERVE_ONLY=1.',
        },
        {
          name: 'verify-full',
          type: 'boolean',
          summary: 'Verify the whole event log before starting, not only its newest events.',
        },
      ],
      examples: [
        { line: 'arctic agent', says: 'run with the saved settings' },
        { line: 'DATA_DIR=/var/lib/arctic API_PORT=8090 arctic agent', says: 'another directory and port' },
        { line: 'arctic agent --cleanup', says: "remove Arctic's tables, routing rules and interfaces" },
      ],
      standalone: true,
      json: { schema: 'CLEANED' },
      load: async () => (await import('../commands/agent.ts')).agent,
    },
    {
      name: 'agent install',
      actsOn: 'this host',
      summary: 'Install the systemd unit and start the agent.',
      description:
        'Installs the systemd unit, the settings file arctic.env, the manual page, and ' +
        '/usr/local/bin/arctic. The command then enables and starts the unit. It is safe to run the ' +
        'command again. A running agent keeps its old settings until it restarts. On a host without ' +
        'systemd, the command only writes the files, lists the skipped steps and exits with code 6.',
      flags: [
        ROOT,
        {
          name: 'set',
          type: 'list',
          value: 'NAME=VALUE',
          summary: 'Setting to write into arctic.env, e.g. API_PORT=8090; may be repeated.',
        },
        { name: 'start', negated: true, type: 'boolean', summary: 'Enable the unit, but do not start it.' },
      ],
      examples: [
        { line: 'arctic agent install', says: 'install, enable and start' },
        { line: 'arctic agent install --set PARENT_INTERFACE=eth1 --no-start', says: 'with a setting' },
      ],
      standalone: true,
      json: { schema: 'INSTALLATION' },
      load: async () => (await import('../commands/agent.ts')).install,
    },
    {
      name: 'agent upgrade',
      actsOn: 'this host',
      summary: "Upgrade the agent from a release file (default: upgrade to this CLI's version).",
      description:
        "Checks that the new version can load its binaries and read this host's settings and event log, " +
        'then replaces the running agent. If the new agent does not become ready, the previous one is ' +
        'started again. Exit code 3 means that the upgrade was refused or rolled back. Exit code 1 means ' +
        'that it failed and was not rolled back. Downgrades are not supported.',
      args: [{ name: 'FILE', required: false, summary: 'A .deb or .tar.gz release.', completes: 'file' }],
      flags: [
        ROOT,
        {
          name: 'restart',
          negated: true,
          type: 'boolean',
          summary: 'Check the new version and update the systemd unit, but do not restart the agent.',
        },
      ],
      examples: [
        { line: 'arctic agent upgrade ./arctic.deb', says: 'install a release' },
        { line: 'arctic agent upgrade', says: 'switch to the installation that runs this command' },
      ],
      standalone: true,
      json: { schema: 'INSTALLATION' },
      load: async () => (await import('../commands/agent.ts')).upgrade,
    },
    {
      name: 'agent uninstall',
      actsOn: 'this host',
      summary: 'Stop the agent and remove its unit and kernel state.',
      flags: [
        ROOT,
        {
          name: 'purge',
          type: 'boolean',
          summary: 'Also remove the event log, the keys and the settings. This cannot be undone.',
        },
      ],
      examples: [
        { line: 'arctic agent uninstall --yes', says: 'keep the event log, keys and settings' },
        {
          line: 'arctic agent uninstall --purge --yes',
          says: "delete Arctic's files; keep other files in its directories",
        },
      ],
      standalone: true,
      json: { schema: 'INSTALLATION' },
      load: async () => (await import('../commands/agent.ts')).uninstall,
    },
  ],
};

export const BOOTSTRAP: Group = {
  name: 'bootstrap',
  summary: 'Make a new agent the first peer of a cluster.',
  commands: [
    {
      name: 'bootstrap',
      changes: true,
      refuses: ['peer'],
      summary: 'Make a new agent the first peer of a cluster.',
      description:
        'Installs the license on a new agent, which becomes the only peer of a new cluster. The command ' +
        "saves the cluster's first credential in the CLI configuration, and later commands use this " +
        'cluster by default.',
      flags: [
        {
          name: 'license-file',
          type: 'text',
          value: 'FILE',
          required: true,
          summary: "License document; '-' reads it from stdin.",
          completes: 'file',
        },
        { name: 'name', type: 'text', value: 'NAME', summary: 'Name of the peer (default: its host name).' },
        { name: 'description', type: 'text', value: 'TEXT', summary: 'Purpose of the cluster.' },
        {
          name: 'credential-name',
          type: 'text',
          value: 'NAME',
          summary: 'Name of the first credential (default: PEER-admin).',
        },
      ],
      examples: [
        {
          line: 'arctic bootstrap --url http://localhost:8080 --license-file license.json',
          says: 'bootstrap the agent on this host',
        },
        {
          line: 'arctic bootstrap --url http://10.0.0.1:8080 --license-file license.json --name london',
          says: 'bootstrap another host and name it',
        },
      ],
      json: { api: 'BootstrapAnswer', without: ['client_secret'] },
      load: async () => (await import('../commands/bootstrap.ts')).bootstrap,
    },
  ],
};
