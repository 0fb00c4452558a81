import { asFullMember, asRoot, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import { MAX_SKEW_MS } from '../../vocabulary/time/hlc.ts';
import type { Advice, Condition } from '../contract.ts';
import type { Facts } from '../facts.ts';
import { readLog, START, STOP, SYNC_CLOCK } from '../steps.ts';
import { of } from './of-facts.ts';

/** Renewals are often by hand and need somebody's signature. */
const CERTIFICATE_NOTICE_MS = 30 * 86_400_000;

const certificateEnds = (withinMs: number, textOf: (day: string) => string) =>
  of(
    'api',
    ({ certificate }, { now }) =>
      certificate &&
      certificate.expiresAt <= now + withinMs && {
        text: textOf(new Date(certificate.expiresAt).toISOString().slice(0, 10)),
        steps: [
          asRoot(
            'Replace the certificate and key files: api.crt and api.key in CONFIG_DIR, or those that API_TLS_CERT and API_TLS_KEY point to. The agent loads the new files within 30 s.',
          ),
        ],
      },
  );

/** `agent upgrade` from an older command line would be a downgrade. */
const upgrade = (agent: Facts['agent'], text: string): readonly Advice[] => [
  agent?.cliVersion !== undefined &&
  (agent.version?.localeCompare(agent.cliVersion, 'en', { numeric: true }) ?? 0) > 0
    ? asRoot(
        "This CLI is older than the agent. Upgrade the CLI, or point /usr/local/bin/arctic at the agent's installation.",
      )
    : asRoot(text, 'arctic agent upgrade'),
];

export const AGENT_CONDITIONS: readonly Condition[] = [
  {
    code: 'port-taken',
    severity: 'critical',
    area: 'ports',
    summary: 'Another program listens on a port that the agent needs.',
    symptoms: ['Agent not responding'],
    detect: ({ ports }) =>
      ports
        ?.filter(({ holder }) => holder === 'other')
        .map(({ port, protocol, setting, use, program }) => ({
          subject: `${protocol}/${port}`,
          text: `${program ?? 'another program'} is using ${protocol.toUpperCase()} ${port} (${use}).`,
          steps: [
            asRoot(
              'Find that program and stop it.',
              `ss -${protocol === 'tcp' ? 't' : 'u'}lnp | grep ${port}`,
            ),
            asRoot(`Or set ${setting} to a free port before you start the agent.`),
          ],
        })),
  },
  {
    code: 'agent-silent',
    severity: 'critical',
    area: 'agent',
    summary: 'The agent is not running, or does not respond on its API port.',
    symptoms: ['Agent not responding', 'Connection refused'],
    detect: of(
      'agent',
      ({ url, silence }, { ports }) =>
        silence !== undefined && {
          text: `no agent responds at ${url}: ${silence}.`,
          steps: ports?.some(({ setting, holder }) => setting === 'API_PORT' && holder === 'arctic')
            ? [
                step(
                  'First fix any other problems that are reported for this host. The agent itself is running and listening on its port.',
                ),
                readLog("Then read the agent's log."),
              ]
            : [
                START,
                readLog('If the agent stops again, read its log.'),
                asRoot('If this host has not been set up yet, run setup instead.', 'arctic setup'),
              ],
        },
    ),
  },
  {
    code: 'agent-refuses-credential',
    severity: 'warning',
    area: 'agent',
    summary:
      'The agent does not accept the saved credential, for example because the host was removed from its cluster.',
    detect: of(
      'agent',
      ({ refusal }) =>
        refusal !== undefined && {
          text: `the agent's peers and traffic were not checked: ${refusal}`,
          steps: [
            asRoot(
              'Check with the recovery token instead.',
              'arctic doctor --recovery-token-file /etc/arctic/recovery.token',
            ),
          ],
        },
    ),
  },
  {
    code: 'agent-version-differs',
    severity: 'info',
    area: 'agent',
    summary: 'The running agent and the CLI have different versions.',
    detect: ({ agent }) => {
      if (agent?.version === undefined || agent.cliVersion === undefined) return undefined;
      const text = `the agent is version ${agent.version}, but this CLI is version ${agent.cliVersion}.`;
      return agent.version === agent.cliVersion
        ? []
        : [{ text, steps: upgrade(agent, 'Restart the agent with this version.') }];
    },
  },
  {
    code: 'projections-behind',
    severity: 'critical',
    area: 'projections',
    summary: 'The agent has just started and is still reading its event log.',
    symptoms: ['Applied state does not match the database'],
    holdsBackReady: true,
    detect: ({ agent }) => {
      if (agent?.caughtUp === undefined) return undefined;
      const steps = [step('Wait until the agent reports that it is ready.', 'arctic health --readyz')];
      return agent.caughtUp ? [] : [{ text: 'the event log is being read.', steps }];
    },
  },
  {
    code: 'not-bootstrapped',
    severity: 'critical',
    area: 'bootstrap',
    summary: 'The agent does not belong to a cluster yet.',
    holdsBackReady: true,
    detect: ({ agent }) => {
      if (agent?.bootstrapped === undefined) return undefined;
      const steps = [asRoot('Create or join a cluster.', 'arctic setup')];
      // readyz has this text as its detail.
      return agent.bootstrapped
        ? []
        : [{ text: 'not bootstrapped; run: arctic bootstrap --license-file FILE', steps }];
    },
  },
  {
    code: 'cluster-locked',
    severity: 'info',
    area: 'agent',
    summary: 'An operator holds the cluster lock, so nobody else can change the configuration.',
    detect: of(
      'lock',
      (lock) =>
        lock && {
          text: `${lock.holder} holds the cluster lock (${lock.purpose}) until ${lock.expiresAt}.`,
          steps: [
            step('Wait for the lock to expire.'),
            asFullMember(
              'If the process that holds the lock has stopped, release the lock.',
              'arctic cluster unlock --yes',
            ),
          ],
        },
    ),
  },
  {
    code: 'api-certificate-expired',
    severity: 'critical',
    area: 'API',
    summary: "The API's TLS certificate has expired.",
    symptoms: ['Agent not responding'],
    detect: certificateEnds(0, (day) => `the API's certificate expired on ${day}, so clients refuse it.`),
  },
  {
    code: 'api-certificate-expiring',
    severity: 'warning',
    area: 'API',
    summary: "The API's TLS certificate expires within 30 days.",
    detect: certificateEnds(CERTIFICATE_NOTICE_MS, (day) => `the API's certificate expires on ${day}.`),
  },
  {
    code: 'peer-key-missing',
    severity: 'critical',
    area: 'database',
    summary: "This host's private key, which signed its event log, is missing.",
    symptoms: ['Invalid signature'],
    detect: of(
      'database',
      ({ exists, key, keyPath, path }) =>
        exists &&
        key === 'missing' && {
          text: `the key ${keyPath} is missing. The agent cannot start, because ${path} was signed with that key.`,
          steps: [
            asRoot('Restore the key and the database from a backup.', 'arctic restore FILE'),
            asRoot(`Without a backup, move ${path} away and set up the host again.`, 'arctic setup'),
          ],
        },
    ),
  },
  {
    code: 'private-file-exposed',
    severity: 'critical',
    area: 'database',
    summary: 'Other users of this host can read a file that contains a secret.',
    detect: ({ install }) =>
      install?.exposed?.map(({ path, mode }) => ({
        subject: path,
        text: `${path} has mode ${mode}, so other users of this host can read it.`,
        steps: [
          asRoot('Make the file private.', `chmod 600 ${shellWord(path)}`),
          step('If someone may have read the file, replace the secret that it contains.'),
        ],
      })),
  },
  {
    code: 'database-damaged',
    severity: 'critical',
    area: 'database',
    summary: 'The event log failed its integrity check, so it is corrupt or was modified.',
    symptoms: ['Applied state does not match the database'],
    detect: of(
      'database',
      ({ fault, path }) =>
        fault !== undefined && {
          text: fault,
          steps: [
            asRoot('Restore a backup.', 'arctic restore FILE'),
            { ...STOP, text: 'Without a backup, stop the agent.' },
            asRoot('Then move the database away.', `mv ${shellWord(path)} ${shellWord(`${path}.damaged`)}`),
            { ...START, text: 'Then start the agent, and set up this host again as a new peer.' },
          ],
        },
    ),
  },
  {
    code: 'clock-behind-log',
    severity: 'critical',
    area: 'clock',
    summary:
      'The newest change made on this host is dated in the future. Either the clock is behind now, or it was ahead when the change was made.',
    detect: of(
      'database',
      ({ newestEvent: newest }, { now }) =>
        newest !== undefined &&
        newest - now > MAX_SKEW_MS && {
          text: `the newest change made on this host is dated ${new Date(newest).toISOString()}, which is ${Math.round((newest - now) / 1000)} s in the future.`,
          steps: [
            { ...SYNC_CLOCK, text: 'If the clock is wrong, turn on NTP.' },
            step(
              "If the clock is correct now, make your changes on another member. Peers delay this host's changes until that future date.",
            ),
          ],
        },
    ),
  },
  {
    code: 'installation-broken',
    severity: 'critical',
    area: 'installation',
    summary: 'A program file is missing or cannot be loaded.',
    symptoms: ['Agent not responding'],
    detect: of(
      'program',
      ({ fault, repair }) =>
        fault !== undefined && {
          text: `this installation cannot start an agent: ${fault}.`,
          steps: [repair],
        },
    ),
  },
  {
    code: 'unit-missing',
    severity: 'warning',
    area: 'installation',
    summary: "The agent's systemd unit is missing or disabled, so the agent does not start at boot.",
    symptoms: ['Agent not responding'],
    detect: of(
      'install',
      ({ systemd, unit }) =>
        systemd &&
        !unit?.enabled && {
          text: `${unit ? `${unit.path} is not enabled` : 'there is no unit arctic.service'}, so the agent does not start at boot.`,
          steps: [
            unit
              ? asRoot('Enable the unit.', 'systemctl enable arctic')
              : asRoot('Install the unit.', 'arctic agent install'),
          ],
        },
    ),
  },
  {
    code: 'unit-of-other-program',
    severity: 'warning',
    area: 'installation',
    summary: 'Arctic is installed twice. The systemd unit and this command use different installations.',
    detect: of(
      'install',
      ({ unit, program }, { agent }) =>
        unit &&
        unit.program !== program && {
          text: `Arctic is installed twice: the systemd unit ${unit.path} starts ${unit.program}, but you are running ${program}.`,
          steps: upgrade(
            agent,
            'Remove the installation that you do not use, or switch the systemd unit to the installation that you are running now.',
          ),
        },
    ),
  },
  {
    code: 'guard-unit-failed',
    severity: 'warning',
    area: 'installation',
    summary:
      "The systemd unit that loads the guard at boot has failed. The guard is the set of firewall rules that blocks unencrypted traffic for services that are set to 'reject'.",
    detect: of(
      'install',
      ({ guardFailure }) =>
        guardFailure !== undefined && {
          text: `arctic-guard.service failed (${guardFailure}). After a boot, services that are set to 'reject' send traffic unencrypted until the agent starts.`,
          steps: [
            asRoot("Find the cause in the unit's log.", 'journalctl -b -u arctic-guard'),
            asRoot('Fix the cause, and then restart the systemd unit.', 'systemctl restart arctic-guard'),
          ],
        },
    ),
  },
  {
    code: 'old-install',
    severity: 'warning',
    area: 'installation',
    summary: 'An earlier installation left a file behind.',
    detect: ({ install }) =>
      install?.remnants.map(({ path, what }) => ({
        subject: path,
        text: `${path} is left over from an earlier installation (${what}).`,
        steps: [
          asRoot(
            'Check that you no longer need the file. If it is a systemd unit, stop and disable the unit.',
          ),
          asRoot('Then remove the file.', `rm ${shellWord(path)}`),
        ],
      })),
  },
  {
    code: 'tables-saved',
    severity: 'critical',
    area: 'installation',
    summary: "The host's saved nftables ruleset includes the agent's tables, so it cannot be loaded at boot.",
    detect: ({ install }) =>
      install?.savedTables.map((path) => ({
        subject: path,
        text: `this host would boot without a firewall: ${path} contains the agent's nftables tables, which make nft reject the whole file.`,
        steps: [
          asRoot(
            'Delete every table named arctic* from the file, then check the file.',
            `nft -c -f ${shellWord(path)}`,
          ),
        ],
      })),
  },
];
