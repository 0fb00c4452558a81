/** The agent's public API. The token lives in this closure and nowhere else. */
import type { AnswerTo } from '../../cli/answers.ts';

export type Query = Readonly<Record<string, string | number | undefined>>;
export interface Asking {
  /** The member to ask through this agent. */
  readonly host?: string | undefined;
  readonly timeoutMs?: number;
}

export interface Api {
  may(scope: string): boolean;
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

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/** Relative, for a proxy that serves the agent under a path. Without credentials, so that a 401 never opens the browser's own password dialog. */
const send = (url: string, init: RequestInit): Promise<Response> =>
  fetch(`.${url}`, { ...init, credentials: 'omit', cache: 'no-store' }).catch(() => {
    throw new Error('The agent does not answer.');
  });

async function refusal(response: Response): Promise<Error> {
  const body = await response.json().catch(() => ({}));
  return new Error(
    String(body.error_description ?? body.error ?? `The agent answered with HTTP ${response.status}.`),
  );
}

/** Exchanges a credential for a token. `onEnd` is called once the agent no longer accepts the token. */
export async function signIn(
  client_id: string,
  client_secret: string,
  onEnd: (api: Api) => void,
): Promise<Api> {
  const body = new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret });
  const granted = await send('/v1/oauth/token', { method: 'POST', body });
  if (!granted.ok) throw await refusal(granted);
  const { access_token, scope }: AnswerTo<'POST /v1/oauth/token'> = await granted.json();
  const scopes = scope.split(' ').map((one) => one.split(':').at(-1));

  async function ask(path: string, query: Query, { host, timeoutMs }: Asking): Promise<Response> {
    const response = await send(path + queryText(query), {
      headers: { authorization: `Bearer ${access_token}`, ...(host && { 'x-arctic-peer': host }) },
      signal: timeoutMs === undefined ? null : AbortSignal.timeout(timeoutMs),
    });
    if (response.ok) return response;
    // Another member may refuse a good token, because of its clock or its lag. This agent decides.
    if (response.status === 401 && host) await ask('/v1/timeline/head', {}, {});
    else if (response.status === 401) onEnd(api);
    if (response.status === 404 && host)
      throw new Error('That peer is no member, or runs a version before 1.5.0.');
    throw await refusal(response);
  }

  const api: Api = {
    may: (wanted) => scopes.includes('admin') || scopes.includes(wanted),
    get: async (path, query = {}, how = {}) =>
      (await ask(path, query, { timeoutMs: ANSWER_MS, ...how })).json(),
    async download(path, query, how, fileName) {
      const href = URL.createObjectURL(await (await ask(path, query, how)).blob());
      Object.assign(document.createElement('a'), { href, download: fileName }).click();
      setTimeout(() => URL.revokeObjectURL(href), ANSWER_MS);
    },
  };
  return api;
}
