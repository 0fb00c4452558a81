import { MAX_SKEW_MS } from '../../../events/time/hlc.ts';
import type { Condition, Instance } from '../contract.ts';
import type { CertificateFacts, Facts } from '../facts.ts';

const LOOPBACK = /^(127\.|::1$|::ffff:127\.)/;

/** Renewals are often by hand and need somebody's signature. */
const CERTIFICATE_NOTICE_MS = 30 * 86_400_000;

const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

const certificate =
  (select: (facts: CertificateFacts, now: number) => Instance | undefined) =>
  ({ api, now }: Facts) => {
    if (api === undefined) return undefined;
    const instance = api.certificate === undefined ? undefined : select(api.certificate, now);
    return instance === undefined ? [] : [instance];
  };

/** `agent upgrade` from an older command line would be a downgrade. */
const upgradeRemedy = (agent: Facts['agent'], otherwise: string): string =>
  agent?.cliVersion !== undefined &&
  (agent.version?.localeCompare(agent.cliVersion, 'en', { numeric: true }) ?? 0) > 0
    ? "This command line is older than the agent. Upgrade it, or point /usr/local/bin/arctic at the agent's installation."
    : otherwise;

export const AGENT_CONDITIONS: readonly Condition[] = [
  {
    code: 'port-taken',
    severity: 'critical',
    area: 'ports',
    summary: 'Another program holds a port of the agent.',
    symptoms: ['Agent not responding'],
    dependsOn: [],
    detect: ({ ports }) =>
      ports
        ?.filter(({ holder }) => holder === 'other')
        .map(({ port, protocol, setting, use, program }) => ({
          subject: `${protocol}/${port}`,
          text: `${program ?? 'another program'} holds ${protocol.toUpperCase()} ${port} (${use}).`,
          remedy: `Free it ('ss -${protocol === 'tcp' ? 't' : 'u'}lnp | grep ${port}'), or set ${setting} to another port before starting the agent.`,
        })),
  },
  {
    code: 'agent-silent',
    severity: 'critical',
    area: 'agent',
    summary: 'The agent does not answer.',
    symptoms: ['Agent not responding', 'Connection refused'],
    dependsOn: ['settings-invalid', 'port-taken', 'kernel-no-tproxy', 'database-damaged', 'peer-key-missing'],
    detect: ({ agent, ports }) =>
      agent &&
      (agent.silence === undefined
        ? []
        : [
            {
              text: `no agent answers at ${agent.url}: ${agent.silence}.`,
              remedy: ports?.some(({ setting, holder }) => setting === 'API_PORT' && holder === 'arctic')
                ? "The agent runs and holds its port. Correct the findings about the host first; then read 'journalctl -u arctic -n 50'."
                : "Start it with 'systemctl start arctic'; 'journalctl -u arctic -n 50' says why it stopped. On a new host, run 'arctic setup'.",
            },
          ]),
  },
  {
    code: 'agent-version-differs',
    severity: 'info',
    area: 'agent',
    summary: 'The agent and this command line have different versions.',
    symptoms: [],
    dependsOn: ['agent-silent'],
    detect: ({ agent }) =>
      agent?.version === undefined || agent.cliVersion === undefined
        ? undefined
        : agent.version === agent.cliVersion
          ? []
          : [
              {
                text: `the agent runs ${agent.version}, this command line is ${agent.cliVersion}.`,
                remedy: upgradeRemedy(agent, "Restart the agent with this version: 'arctic agent upgrade'."),
              },
            ],
  },
  {
    code: 'projections-behind',
    severity: 'critical',
    area: 'projections',
    summary: 'The event log is still being read.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: ['agent-silent'],
    holdsBackReady: true,
    detect: ({ agent }) =>
      agent?.caughtUp === undefined
        ? undefined
        : agent.caughtUp
          ? []
          : [
              {
                text: 'the event log is being read.',
                remedy: "Wait; 'arctic health --readyz' says when it is done.",
              },
            ],
  },
  {
    code: 'not-bootstrapped',
    severity: 'critical',
    area: 'bootstrap',
    summary: 'The agent belongs to no cluster.',
    symptoms: [],
    dependsOn: ['agent-silent', 'projections-behind'],
    holdsBackReady: true,
    detect: ({ agent }) =>
      agent?.bootstrapped === undefined
        ? undefined
        : agent.bootstrapped
          ? []
          : [
              {
                text: 'not bootstrapped; run: arctic bootstrap --license-file FILE',
                remedy: "Run 'arctic setup', or 'arctic bootstrap --license-file FILE'.",
              },
            ],
  },
  {
    code: 'cluster-locked',
    severity: 'info',
    area: 'agent',
    summary: 'An operator holds the cluster lock.',
    symptoms: [],
    dependsOn: [],
    detect: ({ lock }) =>
      lock === undefined
        ? undefined
        : lock === null
          ? []
          : [
              {
                text: `${lock.holder} holds the cluster lock (${lock.purpose}) until ${lock.expiresAt}.`,
                remedy:
                  "The lock expires by itself. If its holder has stopped, run 'arctic cluster unlock --yes'.",
              },
            ],
  },
  {
    code: 'api-plain-http',
    severity: 'warning',
    area: 'API',
    summary: 'The API is plain HTTP beyond loopback.',
    symptoms: [],
    dependsOn: [],
    detect: ({ api }) =>
      api &&
      (api.tls || LOOPBACK.test(api.bind)
        ? []
        : [
            {
              text: `the API listens on ${api.bind} without TLS: client secrets and tokens travel unencrypted (messages between peers are always encrypted).`,
              remedy:
                'Set API_TLS_CERT and API_TLS_KEY, or keep the API on a separate network. API_BIND=127.0.0.1 would also block the peers.',
            },
          ]),
  },
  {
    code: 'api-certificate-expired',
    severity: 'critical',
    area: 'API',
    summary: 'The certificate of the API has expired.',
    symptoms: ['Agent not responding'],
    dependsOn: [],
    detect: certificate(({ expiresAt }, now) =>
      expiresAt > now
        ? undefined
        : {
            text: `the certificate of the API expired on ${dayOf(expiresAt)}; clients refuse it.`,
            remedy: 'Renew the files API_TLS_CERT and API_TLS_KEY; the agent serves them within 30 s.',
          },
    ),
  },
  {
    code: 'api-certificate-expiring',
    severity: 'warning',
    area: 'API',
    summary: 'The certificate of the API expires within 30 days.',
    symptoms: [],
    dependsOn: ['api-certificate-expired'],
    detect: certificate(({ expiresAt }, now) =>
      expiresAt > now + CERTIFICATE_NOTICE_MS
        ? undefined
        : {
            text: `the certificate of the API expires on ${dayOf(expiresAt)}.`,
            remedy: 'Renew the files API_TLS_CERT and API_TLS_KEY; the agent serves them within 30 s.',
          },
    ),
  },
  {
    code: 'api-certificate-self-signed',
    severity: 'info',
    area: 'API',
    summary: 'The certificate of the API is self-signed.',
    symptoms: ['The API has a certificate'],
    dependsOn: [],
    detect: certificate(({ selfSigned }) =>
      selfSigned
        ? {
            text: 'the certificate of the API is self-signed: HTTPS clients must be configured to trust it.',
            remedy:
              "On other machines, 'arctic login HOST' pins it. Give other clients the certificate, or use a certificate from an authority that they trust. Members trust it automatically.",
          }
        : undefined,
    ),
  },
  {
    code: 'peer-key-missing',
    severity: 'critical',
    area: 'database',
    summary: 'The key that signed the event log is missing.',
    symptoms: ['Invalid signature'],
    dependsOn: [],
    detect: ({ database }) =>
      database &&
      (database.exists && database.key === 'missing'
        ? [
            {
              text: `${database.keyPath} is missing, but ${database.path} was written with it; the agent does not start.`,
              remedy: `Restore both ('arctic restore FILE'), or move ${database.path} away and bootstrap again.`,
            },
          ]
        : []),
  },
  {
    code: 'private-file-exposed',
    severity: 'critical',
    area: 'database',
    summary: 'Others on this host can read a private file.',
    symptoms: [],
    dependsOn: [],
    detect: ({ install }) =>
      install?.exposed?.map(({ path, mode }) => ({
        subject: path,
        text: `${path} has mode ${mode}, so others on this host can read it.`,
        remedy: `Run 'chmod 600 ${path}'. If somebody has read the file, replace its secret.`,
      })),
  },
  {
    code: 'database-damaged',
    severity: 'critical',
    area: 'database',
    summary: 'The event log fails its integrity or chain check.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: [],
    detect: ({ database }) =>
      database &&
      (database.fault === undefined
        ? []
        : [
            {
              text: database.fault,
              remedy:
                `Restore a backup: 'arctic restore FILE'. Without a backup, run 'systemctl stop arctic' and ` +
                `'mv ${database.path} ${database.path}.damaged'. Then start the agent, and bootstrap or join it again.`,
            },
          ]),
  },
  {
    code: 'clock-behind-log',
    severity: 'critical',
    area: 'clock',
    summary: 'The clock of this host is behind its own event log.',
    symptoms: [],
    dependsOn: ['database-damaged'],
    detect: ({ database, now }) =>
      database &&
      (database.newestEvent === undefined || database.newestEvent - now <= MAX_SKEW_MS
        ? []
        : [
            {
              text: `the newest change made on this host is dated ${new Date(database.newestEvent).toISOString()}, ${Math.round((database.newestEvent - now) / 1000)} s after its clock.`,
              remedy:
                "If the clock is wrong, set it ('timedatectl', 'chronyc tracking') and synchronise it with NTP. If the clock is right now, " +
                'make changes on another member: peers delay changes from this host until that date.',
            },
          ]),
  },
  {
    code: 'installation-broken',
    severity: 'critical',
    area: 'installation',
    summary: 'A file of the program is missing or does not load.',
    symptoms: ['Agent not responding'],
    dependsOn: [],
    detect: ({ program }) =>
      program &&
      (program.fault === undefined
        ? []
        : [{ text: `this installation cannot start an agent: ${program.fault}.`, remedy: program.repair }]),
  },
  {
    code: 'unit-missing',
    severity: 'warning',
    area: 'installation',
    summary: 'The agent does not start with the host.',
    symptoms: ['Agent not responding'],
    dependsOn: [],
    detect: ({ install }) => {
      if (install === undefined) return undefined;
      if (!install.systemd) return [];
      if (install.unit === undefined)
        return [
          {
            text: 'there is no unit arctic.service, so the agent does not start with the host.',
            remedy: "'arctic agent install'.",
          },
        ];
      if (install.unit.enabled) return [];
      return [
        {
          text: `${install.unit.path} is not enabled, so the agent does not start with the host.`,
          remedy: "'systemctl enable arctic'.",
        },
      ];
    },
  },
  {
    code: 'unit-of-other-program',
    severity: 'warning',
    area: 'installation',
    summary: 'The unit starts another installation.',
    symptoms: [],
    dependsOn: ['unit-missing'],
    detect: ({ install, agent }) =>
      install &&
      (install.unit === undefined || install.unit.program === install.program
        ? []
        : [
            {
              text: `${install.unit.path} starts ${install.unit.program}, but this is ${install.program}.`,
              remedy: upgradeRemedy(
                agent,
                "Point the unit here with 'arctic agent upgrade', or remove the unused installation.",
              ),
            },
          ]),
  },
  {
    code: 'guard-unit-failed',
    severity: 'warning',
    area: 'installation',
    summary: 'The unit of the boot guard has failed.',
    symptoms: [],
    dependsOn: [],
    detect: ({ install }) =>
      install &&
      (install.guardFailure === undefined
        ? []
        : [
            {
              text: `arctic-guard.service failed (${install.guardFailure}). Between a boot and the start of the agent, services with on_failure reject send directly and unencrypted.`,
              remedy:
                "Read 'journalctl -b -u arctic-guard', remove the cause, and run 'systemctl restart arctic-guard'.",
            },
          ]),
  },
  {
    code: 'old-install',
    severity: 'warning',
    area: 'installation',
    summary: 'An earlier installation left something behind.',
    symptoms: [],
    dependsOn: [],
    detect: ({ install }) =>
      install?.remnants.map(({ path, what }) => ({
        subject: path,
        text: `${path} is left over from an earlier installation (${what}).`,
        remedy: `Check the file, then remove it: 'rm ${path}'. If it is a unit, first run 'systemctl disable --now' on it.`,
      })),
  },
  {
    code: 'tables-saved',
    severity: 'critical',
    area: 'installation',
    summary: "The host's firewall was saved with the agent's tables, and cannot be loaded.",
    symptoms: [],
    dependsOn: [],
    detect: ({ install }) =>
      install?.savedTables.map((path) => ({
        subject: path,
        text: `${path} holds the agent's tables. nft cannot load them and refuses the whole file, so this host would start without a firewall.`,
        remedy: `Delete the tables whose names begin with 'arctic' from the file, then check it: 'nft -c -f ${path}'.`,
      })),
  },
];
