/** Reads the connections that each access rule has decided, from the guard and from the relay. */

import type { Nft, NftSet } from '../../kernel/contract.ts';
import { hostWord, IPPROTO_TCP } from '../../kernel/nft/expressions.ts';
import { accessCounts, counterOf } from '../../rules/access/counters.ts';
import { loggedClients, loggedFlows } from '../../rules/access/log.ts';
import { GUARD_TABLE } from '../../rules/guard/table.ts';
import { FAMILIES } from '../../rules/shared/select.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { addressOfHex } from '../../vocabulary/net/cidr.ts';
import type { RuleUse } from './ledger.ts';
import type { Refusal } from './refusals.ts';

/** The addresses are in hex. */
interface Flow {
  readonly source: string;
  readonly destination: string;
  readonly traffic: { readonly protocol: number; readonly port?: number | undefined };
}

export interface AccessCountsDeps {
  readonly clock: Pick<Clock, 'now'>;
  readonly nft: Pick<Nft, 'tallies'>;
  readonly relay: {
    takeDenials(): readonly {
      readonly counter: number;
      readonly source: string;
      readonly server?: { readonly address: string; readonly port: number };
      readonly connections: number;
    }[];
  };
  /** The keys of the rules in force. */
  readonly keys: () => readonly string[];
  /** The running flows that a new log-only rule would deny. */
  readonly takeRunning: () => Promise<readonly { readonly key: string; readonly opening: Flow }[]>;
}

const WITH_PORTS = [IPPROTO_TCP, 17];

const endsOf = ({ source, destination, traffic: { protocol, port } }: Flow) => ({
  client: addressOfHex(source),
  server: addressOfHex(destination),
  protocol,
  port: (WITH_PORTS.includes(protocol) && port) || null,
});

/** The rest of a key of `loggedFlows`, behind the counter. */
function flowOf(key: string): Flow {
  const digits = (key.length - 16) / 2;
  const number = (from: number, length: number) =>
    Number.parseInt(key.slice(2 * digits + from).slice(0, length), 16);
  return {
    source: key.slice(0, digits),
    destination: key.slice(digits, 2 * digits),
    traffic: { port: number(0, 4), protocol: number(8, 2) },
  };
}

const NO_SERVER = { server: null, protocol: null, port: null };

/** The result gives the growth since its last call. */
export function createAccessCounts({ clock, nft, relay, keys, takeRunning }: AccessCountsDeps) {
  /** Reads one kind of map. The guard outlives the agent, whose last run has counted what the guard holds at the first reading. */
  function growthOf(setOf: (family: (typeof FAMILIES)[number]) => NftSet) {
    let before: ReadonlyMap<string, number> | undefined;
    return async (isIdle: boolean, exists: boolean) => {
      if (isIdle && before?.size === 0) return [];
      const tallies = (
        await Promise.all((exists ? FAMILIES : []).map((family) => nft.tallies(GUARD_TABLE, setOf(family))))
      ).flat();
      const now = clock.now();
      const grown = tallies.flatMap(({ key, data, packets, idleMs }) => {
        const last = before === undefined ? packets : (before.get(key + data) ?? 0);
        // A new table counts from zero.
        const connections = packets < last ? packets : packets - last;
        return connections === 0
          ? []
          : { counter: key.slice(0, 8), rest: key.slice(8), connections, last: now - idleMs };
      });
      before = new Map(tallies.map(({ key, data, packets }) => [key + data, packets]));
      return grown;
    };
  }
  const [ofRules, ofFlows, ofClients] = [
    growthOf(accessCounts),
    growthOf(loggedFlows),
    growthOf(loggedClients),
  ];

  return async (): Promise<{ readonly uses: readonly RuleUse[]; readonly refusals: readonly Refusal[] }> => {
    const wanted = keys();
    const exists = wanted.length > 0;
    const counted = await ofRules(false, exists);
    const [flows, clients] = [
      await ofFlows(counted.length === 0, exists),
      await ofClients(counted.length === 0, exists),
    ];
    const running = await takeRunning();
    const last = clock.now();
    const denied = relay.takeDenials().map(({ counter, source, server, connections }) => ({
      ...{ counter: hostWord(counter), connections, last, client: source },
      ...(server ? { server: server.address, protocol: IPPROTO_TCP, port: server.port } : NO_SERVER),
    }));
    const isIdle = [counted, flows, clients, denied].every(({ length }) => length === 0);
    const keyOf = new Map(isIdle ? [] : wanted.map((key) => [hostWord(counterOf(key)), key]));
    const withKeys = <Row extends { readonly counter: string }>(rows: readonly Row[]) =>
      rows.flatMap(({ counter, ...row }) => {
        const key = keyOf.get(counter);
        return key === undefined ? [] : { key, ...row };
      });
    const logged = flows.map(({ rest, ...row }) => ({ ...row, ...endsOf(flowOf(rest)) }));
    // The guard has counted a flow that began after its rule.
    const known = new Set(
      logged.map(({ client, server, protocol, port }) => [client, server, protocol, port].join()),
    );
    const seen = running.flatMap(({ key, opening }) => {
      const ends = endsOf(opening);
      return known.has(Object.values(ends).join()) ? [] : { key, ...ends, connections: 1, last };
    });
    return {
      uses: [...withKeys([...counted, ...denied]), ...seen],
      refusals: [
        ...withKeys([
          ...logged,
          ...clients.map(({ rest, ...row }) => ({ ...row, client: addressOfHex(rest), ...NO_SERVER })),
          ...denied,
        ]),
        ...seen,
      ],
    };
  };
}
