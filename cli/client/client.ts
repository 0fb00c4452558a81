import type { Clock } from '../../src/vocabulary/clock.ts';
import type { ErrorDetail } from '../../src/vocabulary/errors.ts';
import type { AnswerTo, ItemOf } from '../answers.ts';
import type { Cache } from '../config/cache.ts';
import type { Config, ConfigCluster } from '../config/config.ts';
import { connectionFailure, type Failure, Refusal, usageFailure } from '../failure.ts';
import { isRow } from '../fields.ts';
import { startProgress } from '../output/progress.ts';
import type { Terminal } from '../output/terminal.ts';
import { type Answer, type Exchange, type Request, Unreachable } from './exchange.ts';
import { clusterOfIdentity, type Endpoint, type Target } from './target.ts';
import { isThisHost } from './this-host.ts';

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

export interface CallOptions {
  readonly query?: Query | undefined;
  readonly body?: unknown;
  /** No credentials: the route is open to all. */
  readonly open?: boolean;
  /** Do not forward, even with `--peer`. */
  readonly direct?: boolean;
  /** Uses no remembered token, which may be about to end. */
  readonly newToken?: boolean;
  readonly headers?: Readonly<Record<string, string>>;
  /** Statuses besides 2xx that are an answer and no refusal. */
  readonly accept?: readonly number[];
  /** Shortens the timeout. */
  readonly timeoutMs?: number;
}

type Send<Method extends string> = <Path extends string>(
  path: Path,
  options?: CallOptions,
) => Promise<AnswerTo<`${Method} ${Path}`>>;
type Page<Path extends string> = AnswerTo<`GET ${Path}`>;

/** The HTTP API as the commands see it. Every refusal is thrown as a `Refusal`, every silence as exit code 4. */
export interface Client {
  readonly get: Send<'GET'>;
  readonly post: Send<'POST'>;
  readonly put: Send<'PUT'>;
  readonly delete: Send<'DELETE'>;
  /** For answers whose status is the message. Check the status first: the body of an accepted refusal is an error. */
  call<Method extends Request['method'], Path extends string>(
    method: Method,
    path: Path,
    options?: CallOptions,
  ): Promise<{ status: number; body: AnswerTo<`${Method} ${Path}`> }>;
  /** All items of a paged list. */
  list<Path extends string, Key extends keyof Page<Path> & string>(
    path: Path,
    key: Key,
    query?: Query,
  ): Promise<readonly ItemOf<Page<Path>[Key]>[]>;
  /** The same one by one; each page is fetched when it is needed. */
  pages<Path extends string, Key extends keyof Page<Path> & string>(
    path: Path,
    key: Key,
    query?: Query,
    onPage?: (page: Page<Path>) => void,
  ): AsyncIterable<ItemOf<Page<Path>[Key]>>;
  /** The bytes of an endless answer; a stream that breaks is a connection failure. With a body the request is a POST. */
  open(path: string, options?: CallOptions): Promise<AsyncIterable<Uint8Array>>;
  /**
   * A client for another member, through the agent that answered last. It ends with this one.
   * @throws Failure with a recovery token, which must not leave its host
   */
  member(peerId: string, timeoutMs?: number): Client;
  /** A new token of the saved credential, for another program. @throws Failure without a saved credential */
  issueToken(scopes: readonly string[]): Promise<AnswerTo<'POST /v1/oauth/token'>>;
  /** False if the answers come from the log of one host. */
  readonly reachesMembers: boolean;
  /** The peer of `--peer`, whose answers these are. */
  readonly forwardedTo?: string | undefined;
  /** The agent that answered last. */
  readonly endpoint: () => Endpoint;
  /** The cluster of the configuration the requests speak for. */
  readonly cluster: () => ConfigCluster | undefined;
  /** Of the last token that this client has fetched. */
  readonly scopes: () => readonly string[];
  close(): Promise<void>;
}

/** How requests prove who sends them. */
export type Authority =
  | { readonly kind: 'token'; readonly token: string }
  /** `again` reads the file it came from, since each start of an agent writes another; empty for a pipe, which gives it once. */
  | { readonly kind: 'recovery'; readonly token: string; readonly again: (() => string) | undefined }
  /** The answers come from a database, which asks for no credentials. A bundle has the databases of other members too. */
  | { readonly kind: 'file'; readonly hasMembers: boolean }
  /** Client credentials of the cluster in the configuration, if it has any. */
  | { readonly kind: 'cluster' };

export interface ClientOptions {
  readonly target: Target;
  readonly config: Config;
  readonly authority: Authority;
  /** Value of `X-Arctic-Peer`. */
  readonly forwardTo: string | undefined;
  readonly version: string;
  /** Of each request, in place of the usual timeout. */
  readonly timeoutMs?: number | undefined;
  /** Goes with every request that may change something. */
  readonly reason?: string | undefined;
}

interface Dependencies {
  readonly exchange: Exchange;
  readonly cache: Cache;
  readonly clock: Clock;
  readonly terminal: Terminal;
}

/** A token is renewed this long before it ends, so that none ends on its way. */
const EARLY_MS = 30_000;
/** A token this young was refused for another reason than its age. */
const FRESH_MS = 10_000;
/** A person notices. */
const LONG_WAIT_MS = 1_000;
const PAGE = 500;
/** Another member's list ends here. The agent bounds each page, but only the client sees them all. */
const MAX_MEMBER_PAGES = 2_000;
/** For a list that is held in memory: its items, and the time for all its pages. */
const MAX_MEMBER_LIST = { bytes: 256 * 1_048_576, ms: 120_000 };

function parseBody(answer: Answer, base: string): unknown {
  if (answer.text === '') return undefined;
  try {
    return JSON.parse(answer.text);
  } catch {
    throw connectionFailure(
      `${base} does not respond as an Arctic agent (HTTP ${answer.status}, ${answer.contentType || 'no type'}). ` +
        'Check the address.',
    );
  }
}

function readDetails(value: unknown): readonly ErrorDetail[] {
  if (!Array.isArray(value)) return [];
  return value.flatMap((item: unknown) =>
    isRow(item) ? [{ pointer: String(item['pointer'] ?? ''), message: String(item['message'] ?? '') }] : [],
  );
}

function refusal(status: number, body: unknown, base: string): Failure {
  if (!isRow(body) || typeof body['error'] !== 'string')
    return connectionFailure(
      `${base} does not respond as an Arctic agent (HTTP ${status}). Check the address.`,
    );
  const code = typeof body['code'] === 'string' ? body['code'] : '';
  // The token endpoint has a word of RFC 6749 in `error`.
  return new Refusal(
    status,
    code,
    String(body['error_description'] ?? body['error']),
    readDetails(body['details']),
  );
}

const endless = (key: string): Failure =>
  connectionFailure(
    `the member returned an endless list of ${key}, so the CLI stopped reading. Run the command on that member, and check its agent.`,
  );

const withQuery = (path: string, query: Query | undefined): string => {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query ?? {}))
    if (value !== undefined) search.set(name, String(value));
  const text = search.toString();
  return text === '' ? path : `${path}?${text}`;
};

export function createClient(options: ClientOptions, deps: Dependencies): Client {
  const { exchange, cache, clock, terminal } = deps;
  const { target, authority } = options;
  let cluster = target.cluster;
  let identified = !target.unknown;
  let endpoints: readonly Endpoint[] = target.endpoints;
  const first = target.endpoints[0];
  if (first === undefined) throw new TypeError('a target has at least one endpoint');
  let answered: Endpoint = first;
  let tokenFetchedAt = Number.NEGATIVE_INFINITY;
  let scopes: readonly string[] = [];
  let toldInstead = false;
  let bytesRead = 0;
  let recoveryToken = authority.kind === 'recovery' ? authority.token : '';

  /** Tries the endpoints in order. A request that may have been carried out is never sent twice. */
  const anywhere = async <T>(run: (base: string) => Promise<T>, repeatable: boolean): Promise<T> => {
    let failed: Unreachable | undefined;
    let waitedMs = 0;
    const began = clock.monotonic();
    for (const endpoint of endpoints) {
      try {
        const result = await run(endpoint.base);
        remember(endpoint, failed, waitedMs);
        return result;
      } catch (error) {
        if (!(error instanceof Unreachable)) throw error;
        if (error.changed || error.isSlow || (!error.neverSent && !repeatable)) throw error.toFailure();
        failed ??= error;
        waitedMs = clock.monotonic() - began;
      }
    }
    if (failed === undefined) throw new TypeError('no endpoint was tried');
    if (endpoints.length > 1)
      throw connectionFailure(
        `none of the ${endpoints.length} endpoints in the configuration responds; ${failed.message}. ` +
          (failed.trustRemedy ??
            'Check that an agent is running and its port is open, or choose another agent with --url.'),
        failed,
      );
    throw failed.toFailure();
  };

  const remember = (endpoint: Endpoint, failed: Unreachable | undefined, waitedMs: number) => {
    if (answered !== endpoint || failed !== undefined) {
      endpoints = [endpoint, ...endpoints.filter((one) => one !== endpoint)];
      answered = endpoint;
    }
    if (target.staysWithOne) endpoints = endpoints.filter(({ peerId }) => peerId === endpoint.peerId);
    if (cluster === undefined || endpoint.peerId === undefined || target.endpoints.length < 2) return;
    const { cluster_id, default_peer, peers } = cluster;
    const instead = endpoint.peerId !== default_peer;
    // Another member sees other things. It is asked first only where the default peer would have to be waited for again.
    if (failed !== undefined && (!instead || waitedMs > LONG_WAIT_MS))
      cache.keepGoodEndpoint(cluster_id, endpoint.base, clock.now());
    if (!instead || toldInstead || (failed === undefined && options.forwardTo !== undefined)) return;
    toldInstead = true;
    const name = peers.find((peer) => peer.peer_id === default_peer)?.name ?? default_peer;
    const why = failed?.message ?? `${name} did not respond a moment ago`;
    terminal.note(`Note: ${why}; asked ${endpoint.peerName ?? endpoint.base} instead.`);
  };

  /** For an address the configuration does not know: whose agent is it, and have we credentials for it? */
  const identify = async (): Promise<void> => {
    if (identified) return;
    identified = true;
    if (Object.keys(options.config.clusters).length === 0) return;
    const answer = await anywhere(
      (base) =>
        exchange.send({ method: 'GET', base, path: '/v1/cluster/identity', headers: headersOf({}, false) }),
      true,
    );
    if (answer.status !== 200) return;
    const identity = parseBody(answer, answered.base);
    if (isRow(identity)) cluster = clusterOfIdentity(options.config, identity);
  };

  const fetchToken = async (of: ConfigCluster, scope?: string) => {
    const body = new URLSearchParams({
      grant_type: 'client_credentials',
      client_id: of.client_id,
      client_secret: of.client_secret,
      ...(scope && { scope }),
    }).toString();
    const headers = {
      ...headersOf({}, false),
      'content-type': 'application/x-www-form-urlencoded',
    };
    const answer = await anywhere(
      (base) => exchange.send({ method: 'POST', base, path: '/v1/oauth/token', headers, body }),
      true,
    );
    const parsed = parseBody(answer, answered.base);
    if (answer.status !== 200) {
      const failure = refusal(answer.status, parsed, answered.base);
      const isUseless = failure instanceof Refusal && answer.status === 401;
      throw isUseless ? withoutCredentials(failure, failure.message) : failure;
    }
    if (!isRow(parsed) || typeof parsed['access_token'] !== 'string')
      throw connectionFailure(
        `${answered.base} responded without an access token. Check that this is the address of an Arctic agent.`,
      );
    return parsed as AnswerTo<'POST /v1/oauth/token'>;
  };

  const renewToken = async (of: ConfigCluster): Promise<string> => {
    const { access_token, expires_in, scope = '' } = await fetchToken(of);
    tokenFetchedAt = clock.now();
    scopes = String(scope).split(' ');
    cache.keepToken(of.client_id, access_token, clock.now() + (Number(expires_in) || 0) * 1_000 - EARLY_MS);
    return access_token;
  };

  const credentials = async (newToken = false): Promise<Record<string, string>> => {
    if (authority.kind === 'recovery') return { 'x-arctic-recovery': recoveryToken };
    if (authority.kind === 'token') return { authorization: `Bearer ${authority.token}` };
    await identify();
    if (cluster === undefined) return {};
    const kept = newToken ? undefined : cache.token(cluster.client_id, clock.now());
    const token = kept ?? (await renewToken(cluster));
    return { authorization: `Bearer ${token}` };
  };

  const headersOf = (extra: Readonly<Record<string, string>>, forward: boolean): Record<string, string> => ({
    accept: 'application/json',
    'user-agent': `arctic-cli/${options.version}`,
    ...(forward && options.forwardTo !== undefined ? { 'x-arctic-peer': options.forwardTo } : {}),
    ...extra,
  });

  const requestOf = async (
    method: Request['method'],
    path: string,
    call: CallOptions,
  ): Promise<Omit<Request, 'base'>> => {
    const proof = call.open && authority.kind !== 'recovery' ? {} : await credentials(call.newToken);
    return {
      method,
      path: withQuery(path, call.query),
      timeoutMs: call.timeoutMs ?? options.timeoutMs,
      headers: {
        ...headersOf(call.headers ?? {}, call.direct !== true),
        ...proof,
        ...(call.body === undefined ? {} : { 'content-type': 'application/json' }),
      },
      ...(call.body === undefined ? {} : { body: JSON.stringify(call.body) }),
    };
  };

  /** A remembered token the agent no longer takes is replaced once; a 401 means that nothing was done. */
  const renewable = (status: number): boolean => {
    if (status !== 401) return false;
    if (authority.kind === 'recovery') {
      const refused = recoveryToken;
      recoveryToken = authority.again?.() || refused;
      return recoveryToken !== refused;
    }
    if (authority.kind !== 'cluster' || cluster === undefined) return false;
    if (clock.now() - tokenFetchedAt < FRESH_MS) return false;
    cache.dropToken(cluster.client_id);
    return true;
  };

  /** A refusal for want of credentials, `why` in one sentence, with the way to some. */
  const withoutCredentials = ({ status, code, details }: Refusal, why: string): Failure => {
    const flag = `--recovery-token-file ${process.env['CONFIG_DIR'] || '/etc/arctic'}/recovery.token`;
    const remedy = isThisHost(answered.base)
      ? `As root, repeat the command with ${flag}. For permanent access, wait until the host accepts ` +
        `changes, and then run 'arctic credentials create --update-config ${flag}'. If you already have ` +
        `a credential, run 'arctic login ${answered.base} --client-id ID' instead.`
      : `Run 'arctic credentials create --name NAME' on a member. Then, on this machine, run 'arctic login ${answered.base} --client-id ID'.`;
    return new Refusal(status, code, `${why} ${remedy}`, details);
  };

  const explain401 = (failure: Failure): Failure => {
    const isLacking = authority.kind === 'cluster' && cluster === undefined;
    if (!(failure instanceof Refusal) || failure.status !== 401 || !isLacking) return failure;
    const why = `the agent at ${answered.base} requires credentials, and this user's configuration has none for that agent.`;
    return Object.assign(withoutCredentials(failure, why), { lacksCredential: true });
  };

  /** `Body` is taken on trust: tests check the agent's own answers against the schemas, and the agent checks those of other members. */
  const call = async <Body>(method: Request['method'], path: string, how: CallOptions = {}) => {
    const send = async () => {
      const { headers, ...request } = await requestOf(method, path, how);
      const reason = method !== 'GET' && options.reason;
      if (reason) {
        const { REASON_HEADER } = await import('../../events/explanation.ts');
        Object.assign(headers, { [REASON_HEADER]: encodeURIComponent(reason) });
      }
      return anywhere((base) => exchange.send({ ...request, headers, base }), method === 'GET');
    };
    let answer = await send();
    if (renewable(answer.status)) answer = await send();
    const body = parseBody(answer, answered.base);
    const { status } = answer;
    if ((status < 200 || status >= 300) && !how.accept?.includes(status))
      throw explain401(refusal(status, body, answered.base));
    if (status !== 204 && !isRow(body))
      throw connectionFailure(
        `this CLI cannot read the agent's response to ${method} ${path}. Check the address.`,
      );
    bytesRead += answer.text.length;
    return { status, body: body as Body };
  };
  const bodyOf =
    (method: Request['method']) =>
    async <Body>(path: string, how?: CallOptions): Promise<Body> =>
      (await call<Body>(method, path, how)).body;
  const get = bodyOf('GET');

  async function* pages<Item>(
    path: string,
    key: string,
    query?: Query,
    onPage?: (page: never) => void,
  ): AsyncGenerator<Item> {
    let cursor: string | undefined;
    let read = 0;
    let count = 0;
    const progress = startProgress(deps, `reading ${key}`);
    try {
      do {
        const page = await get(path, { query: { limit: PAGE, ...query, cursor } });
        const items = isRow(page) ? page[key] : undefined;
        if (!isRow(page) || !Array.isArray(items))
          throw connectionFailure(
            `the response from ${answered.base}${path} has no '${key}' list. Check the address.`,
          );
        onPage?.(page as never);
        yield* items;
        read += items.length;
        progress.report(`${read} ${key} read`);
        const next = page['next_cursor'];
        cursor = typeof next === 'string' && next !== '' && next !== cursor ? next : undefined;
        count += 1;
        const isEndless = cursor !== undefined && (items.length === 0 || count >= MAX_MEMBER_PAGES);
        if (isEndless && options.forwardTo !== undefined) throw endless(key);
      } while (cursor !== undefined);
    } finally {
      progress.end();
    }
  }

  /** A stream that breaks in the middle says so as a connection failure. */
  async function* unbroken(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    try {
      yield* bytes;
    } catch (error) {
      throw new Unreachable(answered.base, 'the stream was interrupted', false, { cause: error }).toFailure();
    }
  }

  return {
    call,
    get,
    post: bodyOf('POST'),
    put: bodyOf('PUT'),
    delete: bodyOf('DELETE'),
    pages,
    async list<Item>(path: string, key: string, query?: Query) {
      const rows: Item[] = [];
      const [bytes, ms] = [bytesRead + MAX_MEMBER_LIST.bytes, clock.monotonic() + MAX_MEMBER_LIST.ms];
      const bound = (): void => {
        if (options.forwardTo !== undefined && (bytesRead > bytes || clock.monotonic() > ms))
          throw endless(key);
      };
      for await (const row of pages<Item>(path, key, query, bound)) rows.push(row);
      return rows;
    },
    async open(path, how = {}) {
      const start = async () => {
        const request = await requestOf(how.body === undefined ? 'GET' : 'POST', path, how);
        return anywhere((base) => exchange.open({ ...request, base }), true);
      };
      let answer = await start();
      if ('status' in answer && renewable(answer.status)) answer = await start();
      if ('status' in answer)
        throw explain401(refusal(answer.status, parseBody(answer, answered.base), answered.base));
      return unbroken(answer);
    },
    async issueToken(wanted) {
      await identify();
      if (cluster === undefined || authority.kind !== 'cluster')
        throw usageFailure(
          "a new token needs a saved credential, and not --token or a recovery token. Save one with 'arctic login'.",
        );
      return fetchToken(cluster, wanted.join(' '));
    },
    member(forwardTo, timeoutMs = options.timeoutMs) {
      if (authority.kind === 'file' && !authority.hasMembers)
        throw usageFailure('the file holds the log of another host');
      if (authority.kind === 'recovery')
        throw usageFailure('a recovery token is valid on one host only; use a credential');
      return createClient(
        { ...options, forwardTo, timeoutMs, target: { cluster, endpoints: [answered], unknown: false } },
        deps,
      );
    },
    reachesMembers: authority.kind !== 'file' || authority.hasMembers,
    forwardedTo: options.forwardTo,
    endpoint: () => answered,
    cluster: () => cluster,
    scopes: () => scopes,
    close: () => exchange.close(),
  };
}
