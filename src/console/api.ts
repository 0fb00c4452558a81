/** The agent's public API. The token stays in the tab's session storage, so it survives a reload and ends with the tab. */
import type { AnswerTo } from '../../cli/answers.ts';

export type Query = Readonly<Record<string, string | number | undefined>>;
export interface Asking {
  /** The member to ask through this agent. */
  readonly host?: string | undefined;
  readonly timeoutMs?: number;
}

export interface Api {
  may(scope: string): boolean;
  /** Drops the token from this tab. */
  forget(): void;
  /** Has the agent revoke the token. */
  revoke(): Promise<void>;
  get<Path extends string>(path: Path, query?: Query, how?: Asking): Promise<AnswerTo<`GET ${Path}`>>;
  download(path: string, query: Query, how: Asking, fileName: string): Promise<void>;
}

const ANSWER_MS = 60_000;

export const queryText = (query: Query): string =>
  Object.entries(query)
    .filter(([, value]) => value !== undefined && value !== '')
    .map(
      ([key, value], index) =>
        `${index === 0 ? '?' : '&'}${key}=${encodeURIComponent(String(value)).replaceAll('%3A', ':')}`,
    )
    .join('');

export function saveFile(content: Blob, name: string): void {
  const href = URL.createObjectURL(content);
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), ANSWER_MS);
}

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/** Relative, for a proxy that serves the agent under a path. Without credentials, so that a 401 never opens the browser's own password dialog. */
const send = (url: string, init: RequestInit): Promise<Response> =>
  fetch(`.${url}`, { ...init, credentials: 'omit', cache: 'no-store' }).catch(() => {
    throw new Error('The agent is not responding.');
  });

export class Forbidden extends Error {}

async function refusal(response: Response): Promise<Error> {
  const body = await response.json().catch(() => ({}));
  return new (response.status === 403 ? Forbidden : Error)(
    String(body.error_description ?? body.error ?? `The agent responded with HTTP ${response.status}.`),
  );
}

export type Grant = Pick<AnswerTo<'POST /v1/oauth/token'>, 'access_token' | 'scope'>;

/** Several agents may stand behind one proxy, under different paths. */
export const storageKey = (): string => `arctic ${location.pathname}`;

/** A browser may forbid storage. The sign-in then lasts until the next reload. */
function stored<Result>(use: (storage: Storage) => Result): Result | undefined {
  try {
    return use(sessionStorage);
  } catch {
    return undefined;
  }
}

async function grant(path: string, init: RequestInit): Promise<Grant> {
  const response = await send(path, { method: 'POST', ...init });
  if (!response.ok) throw await refusal(response);
  return keepGrant(await response.json());
}

export function keepGrant({ access_token, scope }: Grant): Grant {
  stored((storage) => storage.setItem(storageKey(), JSON.stringify({ access_token, scope })));
  return { access_token, scope };
}

export const grantForCredential = (client_id: string, client_secret: string): Promise<Grant> =>
  grant('/v1/oauth/token', {
    body: new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret }),
  });

export const grantForLink = (secret: string): Promise<Grant> =>
  grant('/v1/console/sign-ins', {
    body: JSON.stringify({ secret }),
    headers: { 'content-type': 'application/json' },
  });

export const keptGrant = (): Grant | undefined =>
  stored((storage) => JSON.parse(storage.getItem(storageKey()) ?? 'null') ?? undefined);

/** `onEnd` is called once the agent no longer accepts the token. */
export function openApi({ access_token, scope }: Grant, onEnd: (api: Api) => void): Api {
  const scopes = scope.split(' ').map((one) => one.split(':').at(-1));
  if (scopes.includes('history.read')) scopes.push('peers.read', 'services.read');

  async function ask(path: string, query: Query, { host, timeoutMs }: Asking): Promise<Response> {
    const response = await send(path + queryText(query), {
      headers: { authorization: `Bearer ${access_token}`, ...(host && { 'x-arctic-peer': host }) },
      signal: timeoutMs === undefined ? null : AbortSignal.timeout(timeoutMs),
    });
    if (response.ok) return response;
    // Another member may refuse a good token, because of its clock or its lag. This agent decides.
    if (response.status === 401 && host) await ask('/v1/timeline/head', {}, {});
    else if (response.status === 401) onEnd(api);
    throw await refusal(response);
  }

  const api: Api = {
    may: (wanted) => scopes.includes('admin') || scopes.includes(wanted),
    async revoke() {
      const response = await send('/v1/console/sign-outs', {
        method: 'POST',
        headers: { authorization: `Bearer ${access_token}` },
        keepalive: true,
      });
      if (!response.ok && response.status !== 401) throw await refusal(response);
    },
    forget() {
      if (keptGrant()?.access_token === access_token) stored((storage) => storage.removeItem(storageKey()));
    },
    get: async (path, query = {}, how = {}) =>
      (await ask(path, query, { timeoutMs: ANSWER_MS, ...how })).json(),
    async download(path, query, how, fileName) {
      saveFile(await (await ask(path, query, how)).blob(), fileName);
    },
  };
  return api;
}
