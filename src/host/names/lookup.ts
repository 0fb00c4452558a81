/**
 * Looks a name up over any uplink that works. The system's resolver knows only the host's routing, and cannot be interrupted. So a
 * host with uplinks asks the name servers itself, in this order: by its routing, over its active uplinks, over its standbys.
 */

import { uplinkMark } from '../../../projections/desired/marks.ts';
import type { UplinkState } from '../../reconcilers/uplinks/contract.ts';
import type { Clock, Random } from '../../vocabulary/clock.ts';
import { isInHostsFile, type ReadText, readNameServers } from './configuration.ts';
import { type AddressType, decodeAnswer, encodeQuery } from './dns-message.ts';

export interface NameLookupDeps {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly random: Pick<Random, 'bytes'>;
  readonly read: ReadText;
  /** getaddrinfo(3), which holds a thread of Node's pool until it ends. */
  readonly system: (host: string) => Promise<readonly string[]>;
  readonly uplinks: () => readonly Pick<UplinkState, 'number' | 'standby' | 'fault' | 'routers'>[];
  /** Sends a datagram to port 53. Gives `heard` each reply, or nothing after an error. Returns the function that closes the socket. */
  readonly send: (to: Server, query: Buffer, heard: (reply?: Buffer) => void) => () => void;
}

export interface Server {
  readonly address: string;
  /** 0: the host's routing, in which a service may carry the query. */
  readonly mark: number;
}

/** The addresses, or none if the name has none. Undefined: no server has answered. */
type Answer = readonly string[] | undefined;

/** The wait for an answer, ms: two round trips of a satellite link. The resolver repeats a lookup that has failed. */
const TIMEOUT_MS = 1_500;
/** Standbys that give no address rest for as long as that has lasted, up to this time, ms: 0.3 MB a day with three servers. */
const MAX_HOLD_DOWN_MS = 300_000;

const merge = (answers: readonly Answer[]): Answer =>
  answers.some(Boolean) ? [...new Set(answers.flatMap((one) => one ?? []))] : undefined;

const unanswered = (host: string): Error =>
  Object.assign(new Error(`no name server responds for ${host}`), { code: 'EAI_AGAIN' });

export function createNameLookup({ clock, random, read, system, uplinks, send }: NameLookupDeps) {
  const pending = new Set<() => void>();
  /** The names for which the standbys gave no address. */
  const heldDown = new Map<string, { readonly since: number; readonly until: number }>();
  let systemTurn: Promise<unknown> = Promise.resolve();
  let isStopped = false;

  /** The first server that has an address decides. */
  function query(servers: readonly Server[], name: string, type: AddressType): Promise<Answer> {
    const message = encodeQuery(Buffer.from(random.bytes(2)).readUInt16BE(), name, type);
    if (message === undefined || servers.length === 0 || isStopped) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const waiting = new Set(servers);
      let best: Answer;
      const closers = servers.map((server) =>
        send(server, message, (reply) => {
          const answer = reply === undefined ? 'failed' : decodeAnswer(message, reply);
          if (answer === undefined) return;
          if (answer !== 'failed') best = answer;
          waiting.delete(server);
          if (best?.length || waiting.size === 0) finish();
        }),
      );
      closers.push(clock.after(TIMEOUT_MS, finish));
      pending.add(finish);
      function finish(): void {
        if (!pending.delete(finish)) return;
        for (const close of closers) close();
        resolve(best);
      }
    });
  }

  async function search(servers: readonly Server[], names: readonly string[]): Promise<Answer> {
    for (const name of names) {
      const answer = merge(await Promise.all([query(servers, name, 1), query(servers, name, 28)]));
      if (answer?.length !== 0) return answer;
    }
    return [];
  }

  /** `known`: the address that comes first so far. */
  async function askServers(host: string, known: string | undefined): Promise<Answer> {
    const { own, remote, names } = await readNameServers(host, read);
    const answers: Answer[] = [];
    // One by one, because a later server may not know the private names of an earlier one.
    for (const address of own)
      if (merge(answers) === undefined) answers.push(await search([{ address, mark: 0 }], names));
    const usual = merge(answers) ?? [];
    // The portal of a used-up line answers every name with its own address, so the other lines must confirm a change.
    if (known === undefined ? usual.length > 0 : usual.includes(known)) return usual;

    const over = (standbys: boolean) =>
      uplinks()
        .filter(({ standby, fault }) => standby === standbys && fault === null)
        .map(({ number, routers = [] }) =>
          [...new Set([...remote, ...routers])].map((address) => ({ address, mark: uplinkMark(number) })),
        )
        .map((servers) => search(servers, names));
    const found = merge([...answers, ...(await Promise.all(over(false)))]);
    const now = clock.monotonic();
    for (const [name, { until }] of heldDown) if (until + MAX_HOLD_DOWN_MS < now) heldDown.delete(name);
    const { since = now, until = now } = heldDown.get(host) ?? {};
    if (found?.length || until > now) return found;
    const metered = merge([found, ...(await Promise.all(over(true)))]);
    if (metered?.length) heldDown.delete(host);
    else heldDown.set(host, { since, until: now + Math.min(now - since, MAX_HOLD_DOWN_MS) });
    return metered;
  }

  /** One at a time, so that a dead name server holds a single thread. */
  function askSystem(host: string): Promise<readonly string[]> {
    const result = systemTurn.then(() => (isStopped ? Promise.reject(unanswered(host)) : system(host)));
    systemTurn = result.catch(() => undefined);
    return result;
  }

  return {
    /** Rejects with the code of getaddrinfo(3) if the name has no address. */
    async lookup(host: string, known: string | undefined): Promise<readonly string[]> {
      if (await isInHostsFile(host, read)) return system(host);
      if (uplinks().length === 0) return askSystem(host);
      const found = await askServers(host, known);
      if (found?.length) return found;
      // The system may have other sources, such as mDNS. It would wait long for the silent servers, so only a first address is worth it.
      if (found !== undefined || known === undefined) return askSystem(host);
      throw unanswered(host);
    },
    stop(): void {
      isStopped = true;
      for (const finish of pending) finish();
    },
  };
}
