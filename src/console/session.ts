/** The state that all pages share, and the hooks that load answers. */
import { createContext } from 'preact';
import { useContext, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { AnswerTo } from '../../cli/answers.ts';
import { type Api, messageOf, type Query } from './api.ts';
import type { Go, Place } from './place.ts';
import type { Zone } from './zone.ts';

/** Keeps a change visible within a second. Unlike a stream, polling holds none of the browser's six connections. */
const POLL_MS = 300;
/** Measurements are reloaded as often as the agent samples them. */
export const TICK_MS = 5_000;

export interface Pulse {
  readonly peerId?: string;
  /** Position of the newest event. */
  readonly head?: number;
  readonly tick?: number;
  /** The agent's clock minus the browser's. */
  readonly skew: number;
  readonly error?: string;
}

export interface Session {
  readonly api: Api;
  readonly place: Place;
  readonly go: Go;
  readonly pulse: Pulse;
  readonly zone: Zone;
}

export const SessionContext = createContext<Session | undefined>(undefined);

export function useSession(): Session {
  const session = useContext(SessionContext);
  if (session === undefined) throw new Error('a page was rendered before the sign-in');
  return session;
}

/** Follows the head of a member's log while the tab is visible. */
export function usePulse(api: Api, host: string | undefined): Pulse {
  const [pulse, setPulse] = useState<Pulse>({ skew: 0 });
  useLayoutEffect(() => {
    let ended = false;
    const poll = async () => {
      try {
        if (document.hidden) return;
        const {
          peer_id: peerId,
          position: head,
          now,
        } = await api.get('/v1/timeline/head', {}, { host, timeoutMs: 2 * TICK_MS });
        const next = {
          peerId,
          head,
          tick: Math.floor(performance.now() / TICK_MS),
          skew: Date.parse(now) - Date.now(),
        };
        if (!ended)
          setPulse((old) => (old.head === head && old.tick === next.tick && !old.error ? old : next));
      } catch (error) {
        if (!ended) setPulse((old) => ({ ...old, error: messageOf(error) }));
      } finally {
        if (!ended) setTimeout(poll, POLL_MS);
      }
    };
    void poll();
    return () => {
      ended = true;
    };
  }, [api, host]);
  return pulse;
}

export interface Loaded<T> {
  /** The last answer, which stays while the next one loads. */
  readonly data?: T | undefined;
  readonly error?: string | undefined;
  /** The data answers an earlier question. */
  readonly stale: boolean;
}

/**
 * Loads whenever the question or `version` changes. One request runs at a time and the newest question follows it, so a drag is
 * as quick as the agent and never queues up.
 */
export function useLoad<T>(
  question: unknown,
  version: unknown,
  load: () => Promise<T | undefined>,
): Loaded<T> {
  const { pulse } = useSession();
  const key = JSON.stringify(question);
  const [result, setResult] = useState<{ key?: string; data?: T | undefined; error?: string }>({});
  const flight = useRef<{ running: boolean; next?: (() => Promise<void>) | undefined }>({
    running: false,
  }).current;
  const start = async () => {
    flight.next = () =>
      load().then(
        (data) => setResult({ key, data }),
        (error) =>
          setResult((old) => ({
            key,
            data: old.key === key ? old.data : undefined,
            error: messageOf(error),
          })),
      );
    if (flight.running) return;
    flight.running = true;
    while (flight.next) {
      const run: () => Promise<void> = flight.next;
      flight.next = undefined;
      await run();
    }
    flight.running = false;
  };
  useLayoutEffect(() => void start(), [key, version]);
  useEffect(() => {
    if (result.error && !pulse.error) void start();
  }, [pulse.tick, pulse.error]);
  // The banner already reports a lost connection.
  return { data: result.data, error: pulse.error ? undefined : result.error, stale: result.key !== key };
}

/** One answer of the API, or none without a query. A live view follows the log, or with `measured` the clock as well. */
export function useAnswer<Path extends string>(
  path: Path,
  query: Query | undefined,
  how: { readonly host?: string | undefined; readonly measured?: boolean } = {},
): Loaded<AnswerTo<`GET ${Path}`>> {
  const { api, place, pulse } = useSession();
  const host = how.host ?? place.host;
  const version = how.measured ? `${pulse.head} ${pulse.tick}` : (place.at ?? pulse.head);
  return useLoad([path, query, host], version, async () => query && api.get(path, query, { host }));
}
