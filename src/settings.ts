import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import { ArcticError } from './vocabulary/errors.ts';
import { ADDRESS_FORM, parseAddress } from './vocabulary/net/address.ts';
import { type AnnouncedPorts, DEFAULT_PORTS } from './vocabulary/net/data-ports.ts';
import { itemsOf } from './vocabulary/text/list.ts';

/** Everything an operator can set (SPEC section 3). Read once at start; a fault names its variable. */
export interface Settings {
  readonly apiPort: number;
  readonly apiBind: string;
  /** Serve the console at /console. */
  readonly console: boolean;
  /** Addresses and networks of the reverse proxies whose X-Forwarded headers the API believes. They may use plain HTTP. */
  readonly trustedProxies: readonly string[];
  /** Addresses and networks that get the console and the operator's API; empty: all. */
  readonly operatorNetworks: readonly string[];
  readonly tunnelPort: number;
  /** Use AEGIS-128L with peers whose processors have it too. */
  readonly tunnelAegis: boolean;
  /** Threads of the IP tunnel for each direction; undefined: by the host's CPUs. */
  readonly tunnelThreads: number | undefined;
  readonly tproxyPort: number;
  /** Connections at once that the TCP engine carries, entry and exit together; undefined: by the host's size. */
  readonly tproxyConnections: number | undefined;
  /** Of them those of one service; undefined: three quarters. */
  readonly tproxyServiceConnections: number | undefined;
  /** Seconds after which a connection that nothing moves on is reset; 0 is never. */
  readonly tproxyIdleSeconds: number;
  /** Seconds after which a client or server that answers nothing, not even probes, is reset; 0 sends no probes. */
  readonly tproxyKeepaliveSeconds: number;
  /** Seconds that a connection waits for another link after it has lost its own; 0: it is reset. */
  readonly tproxyResumeSeconds: number;
  /** Megabytes (10^6 bytes) that all connections together retain for that; undefined: by the host's memory. */
  readonly tproxyResumeMegabytes: number | undefined;
  /** Threads of the TCP engine; undefined: by the host's CPUs. */
  readonly relayThreads: number | undefined;
  /** Days for which the measurements keep the addresses of clients; 0 keeps and shows none. */
  readonly clientHistoryDays: number;
  readonly dataDir: string;
  readonly configDir: string;
  /** In memory. It is the unit's RuntimeDirectory. */
  readonly runtimeDir: string;
  readonly logLevel: 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal';
  readonly logFormat: 'logfmt' | 'json';
  /** Undefined: the interface of the default route. */
  readonly parentInterface: string | undefined;
  /** The routing table in which the agent lists the remote networks; undefined: none. */
  readonly routeTable: number | undefined;
  readonly resyncSeconds: number;
  /** An idle host reads the whole kernel less often, unless the operator has set that pace. */
  readonly resyncRests: boolean;
  readonly heartbeatSeconds: number;
  /** Idle peers save heartbeats, unless the operator has set their pace. */
  readonly heartbeatRests: boolean;
  /** Claim the kernel's owner flag for our nftables tables, where the kernel has it. */
  readonly firewallOwner: boolean;
  /** Start although iptables-legacy has rules where ours are. */
  readonly allowXtables: boolean;
  /** Report what differs from the desired state and change nothing. */
  readonly observeOnly: boolean;
  /** `host:port` given to other peers; undefined: derived from the parent interface and the API port. */
  readonly advertiseAddress: string | undefined;
  /** The ports that other peers dial: those on which the agent listens, unless a NAT forwards others to them. */
  readonly advertisePorts: AnnouncedPorts;
  /** Undefined: the host's own certificate in CONFIG_DIR. */
  readonly tls: TlsFiles | undefined;
  /** See `TlsFiles.copies`. */
  readonly tlsCopies: string | undefined;
  /** The variables that are set, for the log. A secret must be given as the path of its file. */
  readonly given: Readonly<Record<string, string>>;
}

export interface TlsFiles {
  readonly certPath: string;
  readonly keyPath: string;
  readonly cert: Buffer;
  readonly key: Buffer;
  /** The directory in which root keeps a copy of each file for the unit's user, under the name of its setting. */
  readonly copies?: string | undefined;
}

/** The variables that are read: the one list of them, which the compiler holds `readSettings` to. */
export const SETTING_NAMES = [
  'API_PORT',
  'API_BIND',
  'API_TLS_CERT',
  'API_TLS_KEY',
  'API_TRUSTED_PROXIES',
  'API_OPERATOR_NETWORKS',
  'CONSOLE',
  'TUNNEL_PORT',
  'TUNNEL_AEGIS',
  'TUNNEL_THREADS',
  'TPROXY_PORT',
  'TPROXY_CONNECTIONS',
  'TPROXY_SERVICE_CONNECTIONS',
  'TPROXY_IDLE_SECONDS',
  'TPROXY_KEEPALIVE_SECONDS',
  'TPROXY_RESUME_SECONDS',
  'TPROXY_RESUME_MEGABYTES',
  'RELAY_THREADS',
  'CLIENT_HISTORY_DAYS',
  'DATA_DIR',
  'CONFIG_DIR',
  'LOG_LEVEL',
  'LOG_FORMAT',
  'PARENT_INTERFACE',
  'ROUTE_TABLE',
  'RESYNC_SECONDS',
  'HEARTBEAT_SECONDS',
  'FIREWALL_OWNER',
  'ALLOW_XTABLES',
  'OBSERVE_ONLY',
  'ADVERTISE_ADDRESS',
  'ADVERTISE_TPROXY_PORT',
  'ADVERTISE_TUNNEL_PORT',
] as const;

type SettingName = (typeof SETTING_NAMES)[number];
type Environment = Readonly<
  Partial<Record<SettingName | 'ARCTIC_TLS_COPIES' | 'ARCTIC_RUNTIME_DIR', string | undefined>>
>;

const refuse = (name: SettingName, value: string, wants: string, cause?: unknown): never => {
  throw new ArcticError(
    'INVALID_REQUEST',
    `${name}=${JSON.stringify(value)} is not usable: it must be ${wants}.`,
    [],
    { cause },
  );
};

function integer(env: Environment, name: SettingName, fallback: number, min: number, max: number): number {
  const raw = env[name];
  if (raw === undefined || raw === '') return fallback;
  const value = Number(raw);
  if (!/^\d+$/.test(raw) || value < min || value > max)
    return refuse(name, raw, `a whole number from ${min} to ${max}`);
  return value;
}

function oneOf<T extends string>(env: Environment, name: SettingName, fallback: T, allowed: readonly T[]): T {
  const raw = env[name];
  if (raw === undefined || raw === '') return fallback;
  return allowed.find((one) => one === raw) ?? refuse(name, raw, `one of ${allowed.join(', ')}`);
}

function directory(env: Environment, name: SettingName, fallback: string): string {
  const raw = env[name];
  if (raw === undefined || raw === '') return fallback;
  return raw.startsWith('/') ? raw : refuse(name, raw, 'an absolute path');
}

function pattern(
  env: Environment,
  name: SettingName,
  shape: Pick<RegExp, 'test'>,
  wants: string,
): string | undefined {
  const raw = env[name];
  if (raw === undefined || raw === '') return undefined;
  return shape.test(raw) ? raw : refuse(name, raw, wants);
}

function networks(env: Environment, name: SettingName): readonly string[] {
  const raw = env[name] ?? '';
  const isNetwork = (text: string) => {
    const [, address = '', length = '1'] = /^([\d.]+|[\da-f:]+)(?:\/([1-9]\d*))?$/i.exec(text) ?? [];
    return isIP(address) !== 0 && Number(length) <= (isIP(address) === 4 ? 32 : 128);
  };
  const listed = itemsOf(raw).filter((text) => text !== '');
  return listed.every(isNetwork)
    ? listed
    : refuse(name, raw, 'IP addresses or networks other than /0, separated by commas');
}

function tlsFiles(env: Environment, isHere: boolean): Settings['tls'] {
  const cert = env['API_TLS_CERT'];
  const key = env['API_TLS_KEY'];
  if (!cert && !key) return undefined;
  if (!cert) return refuse('API_TLS_CERT', '', 'set together with API_TLS_KEY');
  if (!key) return refuse('API_TLS_KEY', '', 'set together with API_TLS_CERT');
  return isHere ? readTlsFiles(cert, key, env.ARCTIC_TLS_COPIES) : undefined;
}

/** @throws ArcticError unless the files hold a certificate and its key */
export function readTlsFiles(cert: string, key: string, copies?: string): TlsFiles {
  const read = (name: SettingName, path: string): Buffer => {
    try {
      return readFileSync(copies && existsSync(join(copies, name)) ? join(copies, name) : path);
    } catch (error) {
      return refuse(name, path, `a readable PEM file (${reasonOf(error)})`, error);
    }
  };
  const tls = { cert: read('API_TLS_CERT', cert), key: read('API_TLS_KEY', key) };
  try {
    createSecureContext({ cert: tls.cert });
  } catch (error) {
    return refuse('API_TLS_CERT', cert, `a certificate in PEM (${reasonOf(error)})`);
  }
  try {
    createSecureContext(tls);
    // OpenSSL compares the two only when they have the same type.
    if (!new X509Certificate(tls.cert).checkPrivateKey(createPrivateKey(tls.key)))
      throw new Error('key type mismatch');
  } catch (error) {
    return refuse(
      'API_TLS_KEY',
      key,
      `the key of the certificate in API_TLS_CERT, in PEM and without a passphrase (${reasonOf(error)})`,
    );
  }
  return { ...tls, certPath: cert, keyPath: key, copies };
}

const reasonOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/**
 * Reads and checks the environment; throws one ArcticError that names the first variable at fault.
 * @param isHere false: settings of another host, whose certificates are not looked for
 */
export function readSettings(env: Environment, isHere = true): Settings {
  const tproxyPort = integer(env, 'TPROXY_PORT', DEFAULT_PORTS.tproxy_port, 1, 65_535);
  const tunnelPort = integer(env, 'TUNNEL_PORT', DEFAULT_PORTS.tunnel_port, 1, 65_535);
  const tproxy_port = integer(env, 'ADVERTISE_TPROXY_PORT', tproxyPort, 1, 65_535);
  const tunnel_port = integer(env, 'ADVERTISE_TUNNEL_PORT', tunnelPort, 1, 65_535);
  return {
    apiPort: integer(env, 'API_PORT', 8080, 1, 65_535),
    apiBind:
      pattern(env, 'API_BIND', { test: (text) => isIP(text) !== 0 }, 'an IP address to listen on') ?? '::',
    trustedProxies: networks(env, 'API_TRUSTED_PROXIES'),
    operatorNetworks: networks(env, 'API_OPERATOR_NETWORKS'),
    console: oneOf(env, 'CONSOLE', '1', ['1', '0']) === '1',
    tunnelPort,
    tunnelThreads: integer(env, 'TUNNEL_THREADS', 0, 0, 16) || undefined,
    tunnelAegis: oneOf(env, 'TUNNEL_AEGIS', '1', ['1', '0']) === '1',
    tproxyPort,
    tproxyConnections: integer(env, 'TPROXY_CONNECTIONS', 0, 0, 500_000) || undefined,
    tproxyServiceConnections: integer(env, 'TPROXY_SERVICE_CONNECTIONS', 0, 0, 500_000) || undefined,
    tproxyIdleSeconds: integer(env, 'TPROXY_IDLE_SECONDS', 0, 0, 604_800),
    tproxyKeepaliveSeconds: integer(env, 'TPROXY_KEEPALIVE_SECONDS', 90, 0, 43_200),
    tproxyResumeSeconds: integer(env, 'TPROXY_RESUME_SECONDS', 300, 0, 86_400),
    tproxyResumeMegabytes: integer(env, 'TPROXY_RESUME_MEGABYTES', 0, 0, 1_000_000) || undefined,
    relayThreads: integer(env, 'RELAY_THREADS', 0, 0, 64) || undefined,
    clientHistoryDays: integer(env, 'CLIENT_HISTORY_DAYS', 30, 0, 90),
    dataDir: directory(env, 'DATA_DIR', '/opt/tillered'),
    configDir: directory(env, 'CONFIG_DIR', '/etc/arctic'),
    runtimeDir: env.ARCTIC_RUNTIME_DIR || '/run/arctic-agent',
    logLevel: oneOf(env, 'LOG_LEVEL', 'info', ['trace', 'debug', 'info', 'warn', 'error', 'fatal']),
    logFormat: oneOf(env, 'LOG_FORMAT', 'logfmt', ['logfmt', 'json']),
    parentInterface: pattern(
      env,
      'PARENT_INTERFACE',
      /^[^\s/:]{1,15}$/,
      'an interface name of 1 to 15 characters',
    ),
    // The kernel uses 253 to 255, and FRR reads no higher table.
    routeTable: integer(env, 'ROUTE_TABLE', 0, 0, 252) || undefined,
    resyncSeconds: integer(env, 'RESYNC_SECONDS', 60, 1, 86_400),
    resyncRests: !env.RESYNC_SECONDS,
    heartbeatSeconds: integer(env, 'HEARTBEAT_SECONDS', 5, 1, 3_600),
    heartbeatRests: !env.HEARTBEAT_SECONDS,
    firewallOwner: oneOf(env, 'FIREWALL_OWNER', '1', ['1', '0']) === '1',
    allowXtables: oneOf(env, 'ALLOW_XTABLES', '0', ['1', '0']) === '1',
    observeOnly: oneOf(env, 'OBSERVE_ONLY', '0', ['1', '0']) === '1',
    advertiseAddress: pattern(
      env,
      'ADVERTISE_ADDRESS',
      { test: (text) => parseAddress(text) !== undefined },
      `this agent's ${ADDRESS_FORM}`,
    ),
    advertisePorts: {
      tproxy_port,
      tunnel_port,
      ...(tproxy_port === tproxyPort ? {} : { inside_tproxy_port: tproxyPort }),
      ...(tunnel_port === tunnelPort ? {} : { inside_tunnel_port: tunnelPort }),
    },
    tls: tlsFiles(env, isHere),
    tlsCopies: env.ARCTIC_TLS_COPIES,
    given: Object.fromEntries(
      SETTING_NAMES.flatMap((name) => (env[name] ? [[name, env[name].slice(0, 2_000)]] : [])),
    ),
  };
}
