import type { Clock } from '../../src/vocabulary/clock.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { MemberDatabases } from '../audit/offline.ts';
import { cachePath, openCache } from '../config/cache.ts';
import type { Config } from '../config/config.ts';
import { configPath, exposure, readConfig, updateConfig } from '../config/config-file.ts';
import { rememberNames } from '../config/known-names.ts';
import type { Context } from '../context.ts';
import { Failure, systemReason, usageFailure } from '../failure.ts';
import { readBounded } from '../files/bounded-read.ts';
import { createOutput, type Format } from '../output/output.ts';
import { createStyle } from '../output/style.ts';
import { printable, type Terminal } from '../output/terminal.ts';
import { parseTimeout } from '../parse/duration.ts';
import type { Input } from '../parse/input.ts';
import type { Authority, Client } from './client.ts';
import { createKnownCertificates } from './known-certificates.ts';
import { chooseTarget, currentCluster, normaliseUrl, type Reach } from './target.ts';
import type { Trust } from './trust.ts';

type Environment = Readonly<Record<string, string | undefined>>;

interface Surroundings {
  readonly env: Environment;
  readonly terminal: Terminal;
  readonly clock: Clock;
  readonly version: string;
  /** The command works without the configuration. */
  readonly standalone: boolean;
  /** No flag, variable or default peer leads the command to another host's agent. */
  readonly local: boolean;
  /** The operator's reason for the changes of this command. */
  readonly reason?: string | undefined;
  /** The value of `--db`. */
  readonly database: string | undefined;
  /** Set if `--db` names a bundle. */
  readonly members?: MemberDatabases | undefined;
  readonly completionScript: Context['completionScript'];
  readonly manPage: Context['manPage'];
}

const DEFAULT_TIMEOUT_MS = 30_000;

/** A secret given in a file: its text without the line end. */
function readSecretFile(path: string, warn: (text: string) => void): string {
  try {
    const text = readBounded(path).toString().trim();
    const exposed = exposure(path);
    if (exposed !== undefined) warn(`Warning: ${exposed}`);
    return text;
  } catch (error) {
    throw usageFailure(`--recovery-token-file: cannot read ${path}: ${systemReason(error)}.`);
  }
}

/** A header value may hold no line end or other control character, whatever was pasted. */
function headerSafe(text: string, name: string): string {
  if (printable(text) !== text || /[\s]/.test(text)) throw usageFailure(`${name} must be one word.`);
  return text;
}

function readAuthority(input: Input, env: Environment, warn: (text: string) => void): Authority {
  const recoveryFile = input.text('recovery-token-file');
  const recovery = (token: string, again?: () => string): Authority => ({ kind: 'recovery', token, again });
  const givenRecovery = input.text('recovery-token');
  if (givenRecovery !== undefined) return recovery(headerSafe(givenRecovery, 'the recovery token'));
  if (recoveryFile !== undefined) {
    const read = () => headerSafe(readSecretFile(recoveryFile, warn), 'the recovery token');
    const token = read();
    if (token === '') throw usageFailure(`--recovery-token-file: ${recoveryFile} is empty.`);
    return recovery(token, read);
  }
  const given = input.text('token');
  if (given !== undefined) return { kind: 'token', token: headerSafe(given, '--token') };
  const recoveryEnv = env['ARCTIC_RECOVERY_TOKEN'];
  if (recoveryEnv) return recovery(headerSafe(recoveryEnv, 'ARCTIC_RECOVERY_TOKEN'));
  const token = env['ARCTIC_TOKEN'];
  if (token) return { kind: 'token', token: headerSafe(token, 'ARCTIC_TOKEN') };
  return { kind: 'cluster' };
}

/** Turns the global flags and the environment into a context. Flags win over variables, variables over the file. */
export async function createContext(input: Input, around: Surroundings): Promise<Context> {
  const { env, terminal, clock, version } = around;
  const path = configPath(env, input.text('config'));
  const warn = (text: string) => terminal.note(text);
  let loaded: Config | undefined;
  const config = async () => {
    loaded ??= await readConfig(path, warn);
    return loaded;
  };

  const format =
    chosenFormat(input) ?? (around.standalone ? undefined : (await config()).preferences.output_format);
  const colours =
    terminal.stdoutIsTerminal &&
    !env['NO_COLOR'] &&
    env['TERM'] !== 'dumb' &&
    input.toggle('color') !== false;

  const givenUrl = around.local ? undefined : (input.text('url') ?? (env['ARCTIC_URL'] || undefined));
  const urlName = input.text('url') === undefined ? 'ARCTIC_URL' : '--url';
  const url = givenUrl === undefined ? undefined : normaliseUrl(givenUrl, urlName);
  const timeoutFlag = input.text('timeout');
  const timeoutMs = timeoutFlag === undefined ? undefined : parseTimeout(timeoutFlag, '--timeout');
  let defaultTimeoutMs = DEFAULT_TIMEOUT_MS;
  const clients: Client[] = [];
  /** Whom a configuration without a cluster means. */
  const agentHere = async (): Promise<string> => {
    const { readAgentSettings, urlHere } = await import('../config/agent-settings.ts');
    return urlHere(readAgentSettings(env).settings);
  };

  const certificates = createKnownCertificates({
    configPath: path,
    config,
    connect: () => connect(undefined, { authority: { kind: 'cluster' } }),
    signerAt: async (shown) => (await import('./stranger.ts')).signerAt({ terminal, clock }, input, shown),
    async changeConfig(change) {
      loaded = await updateConfig(path, change);
    },
  });

  const connect = async (
    to: string | undefined,
    how: {
      readonly reach?: Reach;
      readonly forwardTo?: string;
      readonly using?: Config | undefined;
      readonly authority?: Authority;
      readonly trust?: Trust;
    } = {},
  ): Promise<Client> => {
    const [{ createClient }, { createExchange }] = await Promise.all([
      import('./client.ts'),
      import('./exchange.ts'),
    ]);
    const current = how.using ?? (await config());
    const preferred = current.preferences.timeout;
    const authority = how.authority ?? readAuthority(input, env, warn);
    const exchange = createExchange(
      {
        timeoutMs:
          timeoutMs ??
          (preferred === undefined ? defaultTimeoutMs : parseTimeout(preferred, 'preferences.timeout')),
        debug: input.flag('debug'),
        trace: input.flag('trace'),
        trust:
          how.trust ??
          certificates[to === undefined ? 'stored' : 'asking']({
            clusterId: () => client.cluster()?.cluster_id,
            using: how.using,
            token: authority.kind === 'token' ? authority.token : undefined,
          }),
      },
      { terminal, clock },
    );
    const cache = openCache(cachePath(path));
    const asked = to ?? (currentCluster(current) === undefined ? await agentHere() : undefined);
    const target = chooseTarget(current, asked, how.reach ?? 'cluster', (id) =>
      cache.goodEndpoint(id, clock.now()),
    );
    const client: Client = createClient(
      { target, config: current, authority, forwardTo: how.forwardTo, version, reason: around.reason },
      { exchange, cache, clock, terminal },
    );
    clients.push(client);
    return client;
  };

  const shared = new Map<Reach, Promise<Client>>();
  const openDatabase = async (file: string): Promise<Client> => {
    for (const flag of ['peer', 'url'])
      if (input.text(flag) !== undefined) throw usageFailure(`--db reads a file; leave out --${flag}.`);
    const [{ createClient }, { openOfflineExchange }] = await Promise.all([
      import('./client.ts'),
      import('./offline-exchange.ts'),
    ]);
    const exchange = await openOfflineExchange(file, { terminal, clock }, around.members);
    const endpoints = [{ base: file, peerId: undefined, peerName: undefined }];
    const client = createClient(
      {
        target: { cluster: undefined, endpoints, unknown: false },
        config: await config(),
        authority: { kind: 'file', hasMembers: around.members !== undefined },
        forwardTo: undefined,
        version,
      },
      { exchange, cache: openCache(cachePath(path)), clock, terminal },
    );
    clients.push(client);
    return client;
  };
  const connectShared = async (reach: Reach): Promise<Client> => {
    if (around.local) return connect(await agentHere());
    if (around.database !== undefined) return openDatabase(around.database);
    const peer = input.text('peer');
    if (peer === undefined) return connect(url, { reach });
    const { resolvePeer } = await import('./resolve.ts');
    const id = await resolvePeer(peer, await config(), () => connect(url));
    // The host is named in the request, so any member can send it on.
    return connect(url, { forwardTo: headerSafe(id, '--peer') });
  };
  const sharedClient = (reach: Reach): Promise<Client> => {
    const client = shared.get(reach) ?? connectShared(reach);
    shared.set(reach, client);
    return client;
  };

  return {
    terminal,
    output: createOutput(terminal, format ?? 'table', createStyle(colours)),
    clock,
    env,
    version,
    completionScript: around.completionScript,
    manPage: around.manPage,
    configPath: path,
    config,
    async changeConfig(change) {
      loaded = await updateConfig(path, change);
      rememberNames(
        path,
        'cluster',
        Object.values(loaded.clusters).map((cluster) => cluster.name),
      );
      return loaded;
    },
    client: () => sharedClient('cluster'),
    hostClient(ms = defaultTimeoutMs) {
      defaultTimeoutMs = ms;
      return sharedClient(input.hasPosition() ? 'host' : 'any one');
    },
    pinnedClient: () => sharedClient('host'),
    clientFor: (to, using) => connect(to, { using }),
    clientAs(cluster) {
      const using = {
        current_cluster: cluster.cluster_id,
        clusters: { [cluster.cluster_id]: cluster },
        preferences: {},
      };
      return connect(undefined, { using, authority: { kind: 'cluster' } });
    },
    anonymousClient: (to) =>
      connect(to, { authority: { kind: 'cluster' }, trust: certificates.unlessChanged }),
    trust: certificates.unlessChanged,
    url,
    async confirm(question) {
      if (input.flag('yes')) return;
      if (!terminal.canAsk)
        throw usageFailure(`${question} There is no terminal for the prompt; add --yes to confirm.`);
      const answer = await terminal.ask(`${question} [y/N] `);
      if (!/^y(es)?$/i.test(answer?.trim() ?? ''))
        throw new Failure(EXIT.general, 'cancelled; nothing was changed.');
    },
    async agentVersion() {
      const asked = clients.at(-1)?.get('/v1/cluster/identity', { open: true, timeoutMs: 2_000 });
      return (await asked?.catch(() => undefined))?.version;
    },
    async close() {
      await Promise.all(clients.map((client) => client.close()));
    },
  };
}

/** @throws Failure (usage) when `--json` and `--output` contradict each other. */
function chosenFormat(input: Input): Format | undefined {
  const chosen = input.text('output');
  if (chosen !== undefined && chosen !== 'json' && input.flag('json'))
    throw usageFailure(`--json and --output ${chosen} contradict each other.`);
  if (input.flag('json')) return 'json';
  return chosen === 'json' || chosen === 'yaml' || chosen === 'table' ? chosen : undefined;
}
