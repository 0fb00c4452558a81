import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pino } from 'pino';
import { Registry } from 'prom-client';
import type { Test } from 'tap';
import { Compile } from 'typebox/compile';
import { Agent, request } from 'undici';
import type { Actor } from '../../../events/envelope.ts';
import type { Log } from '../../../events/log/contract.ts';
import { LINE_FIGURES } from '../../../fixtures/histories/samples.ts';
import type {
  ApiDeps,
  ApiOptions,
  PeerSide,
  ReconcilerSide,
  TrafficSide,
  TunnelSide,
} from '../../../src/api/ports.ts';
import { ErrorAnswer } from '../../../src/api/schemas/fields.ts';
import { TokenError } from '../../../src/api/schemas/oauth.ts';
import type { Operation } from '../../../src/api/schemas/operation.ts';
import { operationOf } from '../../../src/api/schemas/operations.ts';
import { type Api, createApi } from '../../../src/api/server.ts';
import { createCopies } from '../../../src/audit/copies.ts';
import type { Executor } from '../../../src/commands/execute.ts';
import { decideAdmitPeer } from '../../../src/commands/peers.ts';
import type { ServicePaths } from '../../../src/desired-state/contract.ts';
import { observed } from '../../../src/desired-state/observed.ts';
import type { HeldReport } from '../../../src/gossip/contract.ts';
import type { Identity } from '../../../src/identity/contract.ts';
import {
  createLicenseRoot,
  issueLicense,
  type License,
  type LicenseRoot,
} from '../../../src/identity/license.ts';
import { createRecoveryToken } from '../../../src/identity/recovery-token.ts';
import { installedPath } from '../../../src/installation.ts';
import type { Counted } from '../../../src/measurements/contract.ts';
import { createMeasurements } from '../../../src/measurements/measurements.ts';
import { acknowledgedBytes } from '../../../src/native/acknowledged-bytes.ts';
import type { Paths } from '../../../src/paths/contract.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import type { OutcomeSource } from '../../../src/vocabulary/deviation.ts';
import { newIdentity, openLocalPeer, random, START, type TestClock } from '../local-peer.ts';
import { desiredIn } from '../reconcilers/kernel-reconcilers.ts';

const pem = (type: string) => readFileSync(join(import.meta.dirname, `tls/test.${type}`));
const TLS = { cert: pem('crt'), key: pem('key') };
const DAY = 86_400_000;

const PLAN = { from_seq: 1, changes: [], holders: [], incomplete: [], digest: '' };

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly text: string;
  /** `text` parsed: a test looks into JSON of many shapes, and fails where it is another. */
  readonly body: ReturnType<typeof JSON.parse>;
}

export interface Send {
  readonly token?: string | undefined;
  readonly body?: unknown;
  /** Sent as it is, as JSON. */
  readonly raw?: string;
  readonly form?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly remoteAddress?: string;
}

export interface Bootstrapped {
  readonly peer_id: PeerId;
  readonly client_id: string;
  readonly client_secret: string;
  readonly cluster_id: string;
  readonly license_id: string;
}

export interface Harness {
  readonly api: Api;
  /** Not started. */
  readonly measurements: ReturnType<typeof createMeasurements>;
  /** Where it listens; starts it when it does not yet. */
  listening(): Promise<{ readonly host: string; readonly port: number }>;
  readonly clock: TestClock;
  readonly log: Log;
  readonly executor: Executor;
  readonly views: ApiDeps['projections']['views'];
  readonly identity: Identity;
  readonly root: LicenseRoot;
  readonly recoveryFile: string;
  readonly lines: string[];
  readonly messages: unknown[];
  /** Reconcilers that fail, and why. */
  readonly failing: Map<string, string>;
  /** What the next handshakes fail with. */
  failHandshakes(error: Error): void;
  /** Gossip holds this text as the member's report. */
  holdReport(peer: PeerId, text: string): void;
  license(terms?: Partial<{ customer: string; nodes: number; services: number; days: number }>): License;
  send(method: string, path: string, options?: Send): Promise<Answer>;
  bootstrap(terms?: Parameters<Harness['license']>[0]): Promise<Bootstrapped>;
  token(client: string, secret: string, scope?: string): Promise<string>;
  /** Bootstraps and gives an admin's token. */
  admin(terms?: Parameters<Harness['license']>[0]): Promise<string>;
  /** Makes another member, as gossip would after a handshake. */
  admit(name: string, options?: { readonly identity?: Identity; readonly endpoint?: string }): PeerId;
}

const checkTokenError = Compile(TokenError);
const checkError = Compile(ErrorAnswer);

export function createHarness(
  t: Pick<Test, 'teardown'>,
  listen: {
    readonly isHeld?: () => boolean;
    readonly locksOut?: (id: string) => boolean;
    readonly acceptLink?: NonNullable<ApiDeps['acceptLink']>;
    readonly port?: number;
    readonly version?: string;
    readonly trustedProxies?: readonly string[];
    readonly operatorNetworks?: readonly string[];
    /** With it, `send` injects its requests, as if they had come over TLS from another host. */
    readonly tls?: ApiOptions['tls'];
    readonly traffic?: Partial<TrafficSide>;
    readonly overUplinks?: Paths;
    readonly gossip?: Partial<PeerSide>;
    readonly observed?: (peer: PeerId) => Partial<ReturnType<PeerSide['observed']>>;
    readonly detours?: ApiDeps['detours'];
    readonly tunnels?: TunnelSide;
    /** The growth of the counters at each reading. */
    readonly counted?: () => Counted;
    readonly findRoute?: () => { readonly key: string; readonly service_id: string } | undefined;
    readonly outcomes?: OutcomeSource;
    /** Without it the tunnel is pending, and the firewall has a difference. */
    readonly isInPlace?: true;
    /** Until when a fight holds the firewall's repair back. */
    readonly repairAt?: string;
    /** Of every service that enters here. */
    readonly paths?: ServicePaths;
    readonly networks?: ReturnType<ApiDeps['networks']>;
    /** Of the other members; `active` unless given. */
    readonly peerState?: () => 'active' | 'unreachable';
    readonly hostFacts?: NonNullable<ApiDeps['hostFacts']>;
    readonly siteWays?: NonNullable<ApiDeps['siteWays']>;
  } = {},
): Harness {
  const { directory, clock, ids, identity, log, projections, executor } = openLocalPeer(
    'arctic-api-',
    listen.networks,
  );
  const root = createLicenseRoot(random);
  const recoveryFile = join(directory, 'recovery.token');
  const lines: string[] = [];
  const messages: unknown[] = [];
  const failing = new Map<string, string>();
  const dispatcher = new Agent({ connectTimeout: 1_000 });

  const admit: Harness['admit'] = (name, options = {}) => {
    const peer = options.identity ?? newIdentity();
    const actor: Actor = { kind: 'system', id: null, address: null };
    executor.execute({ actor, correlationId: 'test' }, (now, at) =>
      decideAdmitPeer(
        now,
        {
          peer_id: peer.peerId,
          public_key: Buffer.from(peer.publicKey).toString('base64'),
          name,
          address: `${name}.example:8080`,
          endpoints: [options.endpoint ?? `http://${name}.example:8080`],
          invited: true,
        },
        at,
      ),
    );
    return peer.peerId;
  };

  const reports = new Map<PeerId, HeldReport>();
  let handshakeFailure: Error | undefined;
  const peerSide: PeerSide = {
    resume: () => false,
    clones: () => ({ original: undefined, clone: undefined }),
    hint: async () => undefined,
    previewPeer: async () => ({ brings: [], digest: 'empty' }),
    addPeer: async (address, name) => {
      if (handshakeFailure !== undefined) throw handshakeFailure;
      return admit(name ?? address.split(':')[0] ?? 'peer');
    },
    sync: async () => void messages.push('gossip'),
    holdReason: () => undefined,
    routedNetworksOf: async () => [],
    joiningThrough: () => undefined,
    ownFork: () => undefined,
    witness: async () => {},
    copy: async () => {},
    reportsOf: async (peers) => new Map(peers.map((id) => [id, reports.get(id)])),
    rewind: () => ({ ...PLAN, aside: null }),
    planRewind: () => PLAN,
    locksOut: listen.locksOut ?? (() => false),
    findWay: async () => ({ by: 'address' }),
    observed: (peer) => ({
      state: listen.peerState?.() ?? 'active',
      last_seen_at: new Date(START).toISOString(),
      reason: null,
      closed_ports: [],
      certificate: null,
      lag: 0,
      log_head: 7,
      projection_digest: null,
      clock_skew_ms: 0,
      changes_held_until: null,
      ...listen.observed?.(peer),
    }),
    allowance: () => ({ bytes: 4 * 1_048_576, session: 'member' }),
    handle: async (message) => {
      messages.push(message);
      return {
        status: 403,
        headers: { 'content-type': 'application/octet-stream' },
        body: Buffer.from('no'),
      };
    },
  };
  const applied = { state: 'applied', reason: null } as const;
  const reconcilers: ReconcilerSide = {
    sync: async () => void messages.push('reconcilers'),
    status: () => [
      {
        name: 'firewall',
        state: failing.has('firewall') ? 'failed' : 'applied',
        last_run_at: null,
        last_error: failing.get('firewall') ?? null,
        next_run_at: null,
        applied_digest: null,
        applied_position: null,
        consecutive_failures: 0,
        condition: null,
      },
    ],
    serviceStatus: () => ({
      network: applied,
      firewall: applied,
      tproxy: applied,
      iptun: listen.isInPlace ? applied : { state: 'pending', reason: 'waiting for a handshake' },
    }),
    drift: async () => [
      {
        reconciler: 'firewall',
        differences: listen.isInPlace ? [] : [{ item: 'rule 1', desired: 'present', observed: null }],
        repair_at: listen.repairAt ?? null,
      },
    ],
  };

  const traffic: TrafficSide = {
    stats: () => ({
      services: {},
      carriers: {},
      kcp: {},
      lines: {},
      paths: [],
      threads: [],
      retained: { bytes: 0, budget: 0, overflows: 0 },
    }),
    flows: async () => [],
    carriage: () => undefined,
    silentOverKcp: () => [],
    throttle: () => undefined,
    callsBack: () => false,
    ...listen.traffic,
  };

  const measurements = createMeasurements(
    { path: join(directory, 'measurements.db'), peerId: identity.peerId, clientDays: 30 },
    {
      clock,
      logger: pino({ level: 'silent' }),
      counts: { take: async () => listen.counted?.() ?? { services: [], clients: [], lines: [] } },
      relay: traffic,
      endOf: () => undefined,
      freeBytes: () => undefined,
      routeFinder: async () => listen.findRoute ?? (() => undefined),
      isLive: () => true,
      lastStart: undefined,
    },
  );

  const { networks = [] } = listen;
  const api = createApi(
    {
      host: '127.0.0.1',
      port: listen.port ?? 0,
      tls: listen.tls ?? TLS,
      trustedProxies: listen.trustedProxies ?? [],
      operatorNetworks: listen.operatorNetworks,
      trustRoots: '/etc/arctic/trust-roots',
      version: listen.version ?? '2.0.0',
      hostName: 'host-a',
      consoleDirectory: installedPath('dist/console'),
    },
    {
      clock,
      random,
      ids,
      logger: pino({ level: 'trace' }, { write: (line: string) => void lines.push(line) }),
      log,
      projections,
      executor,
      identity,
      recovery: createRecoveryToken(recoveryFile, random),
      trustRoots: () => [{ name: 'test', publicKey: root.publicKey }],
      advertise: () => ({ address: '192.0.2.1:8080', endpoints: ['http://192.0.2.1:8080'] }),
      peerSide: { ...peerSide, ...listen.gossip },
      copies: createCopies({ log, signer: identity, clock }),
      ...(listen.isHeld && { isHeld: listen.isHeld }),
      ...(listen.acceptLink && { acceptLink: listen.acceptLink }),
      acknowledgedBytes,
      reconcilers,
      networks: () => networks,
      guardFacts: () => ({ kept: false, unsaved: undefined, full: false }),
      coveringRoutes() {
        const desired = desiredIn(projections, observed(networks));
        desired.part('firewall');
        return desired.coveringRoutes();
      },
      exits: { standbyFaults: () => [], hasJustReturned: () => false },
      detours() {
        const { paths, detours } = listen;
        return (
          detours?.() ?? new Map(paths && projections.views.services.list().map(({ id }) => [id, paths]))
        );
      },
      isClone: () => false,
      ...(listen.hostFacts === undefined ? {} : { hostFacts: listen.hostFacts }),
      ...(listen.siteWays && { siteWays: listen.siteWays }),
      traffic,
      measurements,
      paths: listen.overUplinks ?? { to: () => [], uplinksOf: () => [] },
      outcomes: listen.outcomes ?? { deviations: () => [], totals: () => [] },
      lineTester: { begin: async () => ({ measure: async () => LINE_FIGURES }), stop() {} },
      tunnels: listen.tunnels ?? { stats: () => ({ port: 51_840, peers: [] }) },
      setLogLevel: (_level, ms) => clock.now() + ms,
      dispatcher,
      registry: new Registry(),
    },
  );
  // Every answer is held against what the OpenAPI document says of it.
  const served = new Map<unknown, { route: string; answers: Operation['answers'] | undefined }>();
  api.app.addHook('onSend', async (request, _reply, payload) => {
    served.set(request.id, {
      route: `${request.method} ${request.routeOptions.url}`,
      answers: operationOf(request.method, request.routeOptions.url ?? '')?.answers,
    });
    return payload;
  });
  t.teardown(async () => {
    await api.stop();
    await measurements.stop();
    await dispatcher.destroy();
    projections.stop();
    log.close();
    rmSync(directory, { recursive: true, force: true });
  });

  let started: Promise<{ readonly host: string; readonly port: number }> | undefined;
  const listening: Harness['listening'] = () => (started ??= api.start());

  /** Through a socket, as every client comes; an address of its own choosing only an injected request can have. */
  const overHttp = async (
    method: string,
    path: string,
    headers: Readonly<Record<string, string>>,
    payload: string | undefined,
  ) => {
    const { port } = await listening();
    const answer = await request(new URL(path, `http://127.0.0.1:${port}`), {
      dispatcher,
      method: method as 'GET',
      headers,
      ...(payload === undefined ? {} : { body: payload }),
    });
    return { statusCode: answer.statusCode, headers: answer.headers, body: await answer.body.text() };
  };

  const send: Harness['send'] = async (method, path, options = {}) => {
    const { token, body, raw, form, headers, remoteAddress } = options;
    const payload =
      raw ??
      (form && new URLSearchParams(form).toString()) ??
      (body === undefined ? undefined : JSON.stringify(body));
    const type =
      form !== undefined
        ? 'application/x-www-form-urlencoded'
        : payload === undefined
          ? undefined
          : 'application/json';
    const carried = {
      ...(type === undefined ? {} : { 'content-type': type }),
      ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
      ...headers,
    };
    const answer =
      remoteAddress === undefined && listen.tls === undefined
        ? await overHttp(method, path, carried, payload)
        : await api.app.inject({
            method: method as 'GET',
            url: path,
            remoteAddress: remoteAddress ?? '198.51.100.7',
            headers: carried,
            ...(payload === undefined ? {} : { payload }),
          });
    const { route, answers } = served.get(answer.headers['x-request-id']) ?? {};
    const text = answer.body;
    const json = /^application\/json\b/.test(String(answer.headers['content-type']))
      ? JSON.parse(text)
      : undefined;
    if (answer.statusCode >= 400 && json !== undefined && !path.startsWith('/readyz')) {
      if (!(route === 'POST /v1/oauth/token' ? checkTokenError : checkError).Check(json))
        throw new Error(`not the shape of an error: ${text}`);
      if (/ {4}at |node_modules/.test(text)) throw new Error(`a stack in an answer: ${text}`);
    }
    const forwarded = headers?.['x-arctic-peer'] !== undefined;
    if (answer.statusCode < 300 && json !== undefined && !forwarded) {
      const told = answers?.[answer.statusCode];
      const schema = told && 'content' in told ? told.content['application/json']?.schema : told;
      if (schema === undefined) throw new Error(`${route} does not document ${answer.statusCode}`);
      const check = Compile(schema);
      if (!check.Check(json)) throw new Error(`${route}: ${JSON.stringify(check.Errors(json))}`);
    }
    return {
      status: answer.statusCode,
      headers: answer.headers as Readonly<Record<string, string>>,
      text,
      body: json,
    };
  };

  const harness: Harness = {
    api,
    measurements,
    listening,
    clock,
    log,
    executor,
    views: projections.views,
    identity,
    root,
    recoveryFile,
    lines,
    messages,
    failing,
    failHandshakes: (error) => {
      handshakeFailure = error;
    },
    holdReport: (peer, text) => reports.set(peer, { report: { version: '', text }, rates: [] }),
    send,
    admit,
    license: ({ customer = 'cust_test', nodes = 5, services = 10, days = 365 } = {}) =>
      issueLicense(
        root,
        {
          customerId: customer,
          maxNodes: nodes,
          maxServices: services,
          features: [],
          expiresAt: clock.now() + days * DAY,
        },
        { clock, ids },
      ),
    async bootstrap(terms) {
      const answer = await send('POST', '/v1/bootstrap', {
        body: { license: harness.license(terms), name: 'first' },
      });
      if (answer.status !== 201) throw new Error(answer.text);
      return answer.body;
    },
    async token(client, secret, scope) {
      const answer = await send('POST', '/v1/oauth/token', {
        form: {
          grant_type: 'client_credentials',
          client_id: client,
          client_secret: secret,
          ...(scope === undefined ? {} : { scope }),
        },
      });
      if (answer.status !== 200) throw new Error(answer.text);
      return answer.body.access_token;
    },
    async admin(terms) {
      const { client_id, client_secret } = await harness.bootstrap(terms);
      return harness.token(client_id, client_secret);
    },
  };
  return harness;
}
