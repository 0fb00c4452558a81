/** Hosts with real logs that witness each other's local events, over a network that answers at once. */
import { join } from 'node:path';
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import type { Log } from '../../../events/log/contract.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { createWitness } from '../../../events/proof/witness.ts';
import { createChanges } from '../../../projections/history/change.ts';
import { exportAudit } from '../../../src/audit/export.ts';
import type { AuditFilter } from '../../../src/audit/format.ts';
import { judgeWitnesses, lossFaults } from '../../../src/audit/wholeness.ts';
import type { MachineDeps } from '../../../src/gossip/machine/core.ts';
import { createLink } from '../../../src/gossip/machine/links.ts';
import { createLocalWitnessing } from '../../../src/gossip/machine/local-witness.ts';
import type { Reply } from '../../../src/gossip/messages.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import {
  keyOf,
  openHost,
  operator,
  overTheWire,
  routeAdded,
  seedOf,
  setClock,
  temporaryDirectory,
} from '../events/given-log.ts';
import { base64, verified } from './audit-lab.ts';

const EVERYTHING: AuditFilter = { since: null, until: null, types: null, actor: null };

/** The transactions of a host, each with its time. Played again with the same key, they give the same hashes. */
export type Script = (readonly [ms: number, events: readonly AnyNewEvent[]])[];

export function witnessedHosts(t: { teardown(run: () => void): void }) {
  const directory = temporaryDirectory(t);
  const clock = setClock();
  const hosts = new Map<number, Host>();
  const offline = new Set<number>();
  /** A hostile witness gives these answers instead of its own. */
  const lies = new Map<number, () => Reply>();
  const traffic = { requests: 0 };
  const keys = new Map<string, string>();
  let files = 0;

  interface Host {
    readonly log: Log;
    readonly script: Script;
    readonly witnessing: ReturnType<typeof createLocalWitnessing>;
    readonly links: Map<Log['origin'], ReturnType<typeof createLink>>;
    write(...events: AnyNewEvent[]): void;
  }

  const numberOf = (id: string): number => [...hosts].find(([, { log }]) => log.origin === id)?.[0] ?? 0;

  /** Starts host `n` anew, with a disk that holds this script. */
  function start(n: number, past: Script = [[clock.now(), [routeAdded(n)]]]): Host {
    const own = setClock();
    const log = openHost({ path: join(directory, `${++files}.db`), n, clock: own });
    t.teardown(() => log.close());
    keys.set(log.origin, base64(keyOf(n)));
    const script: Script = [];
    const writeAt = (ms: number, events: readonly AnyNewEvent[]): void => {
      own.set(ms);
      script.push([ms, events]);
      log.append(events, operator);
    };
    for (const [ms, events] of past) writeAt(ms, events);
    const links: Host['links'] = new Map();
    const peerOf = (id: string) => ({ id, public_key: keys.get(id) });
    const machine = {
      clock: { ...clock, after: (_: number, run: () => void) => run() },
      identity: { peerId: log.origin },
      report() {},
      views: { peers: { get: peerOf, list: () => [...links.keys()].map(peerOf) } },
      witness: createWitness({ log, signer: createSigner(seedOf(n)), clock }),
    } as unknown as MachineDeps;
    const witnessing = createLocalWitnessing(
      {
        machine,
        links,
        call({ peer }, request, done) {
          traffic.requests += 1;
          const other = hosts.get(numberOf(peer));
          const back = other?.links.get(log.origin);
          if (!other || !back || request.kind !== 'witness_local') throw new Error('no such peer or request');
          const reply = lies.get(numberOf(peer))?.() ?? other.witnessing.answer(back, request.offer);
          done({ ok: true, reply } as Parameters<typeof done>[0]);
        },
        record: (events) => writeAt(clock.now(), events),
        running: () => true,
        canAsk: ({ peer }) => !offline.has(n) && !offline.has(numberOf(peer)),
        withholds: () => false,
      },
      5_000,
    );
    log.subscribe((events) => witnessing.appended(events as readonly AnyEvent[]));
    const host = {
      log,
      script,
      witnessing,
      links,
      write: (...events: AnyNewEvent[]) => writeAt(clock.now(), events),
    };
    hosts.set(n, host);
    for (const one of hosts.values())
      for (const { log: other } of hosts.values())
        if (other !== one.log && !one.links.has(other.origin))
          one.links.set(other.origin, createLink(other.origin));
    return host;
  }

  function replicate(): void {
    for (const [n, { log: from }] of hosts)
      for (const { log: to } of hosts.values()) {
        const events =
          to === from ? [] : from.range(from.origin, (to.versionVector()[from.origin] ?? 0) + 1, 500);
        if (events.length > 0) atOnce(to.receiving(from.origin, keyOf(n), overTheWire(events)));
      }
  }

  /** Lets so many minutes pass, with some ticks in each. */
  function pass(minutes: number): void {
    replicate();
    for (let tick = 0; tick < 3 * minutes; tick += 1) {
      clock.advance(20_000);
      for (const { witnessing } of hosts.values()) witnessing.tick();
    }
  }

  /** The export of host 1, with new signatures if it reaches its witnesses. */
  function exported(filter: Partial<AuditFilter> = {}, witnesses = true): string[] {
    const { log, witnessing } = hosts.get(1) as Host;
    witnessing.refresh(() => {});
    const seal = createSigner(seedOf(1));
    const options = {
      format: 'jsonl',
      filter: { ...EVERYTHING, ...filter },
      exportedAtMs: clock.now(),
      seal,
      witnesses,
    } as const;
    return [...exportAudit(log, createChanges(), options)].join('').trimEnd().split('\n');
  }

  return { clock, offline, lies, traffic, start, pass, exported };
}

/** As `audit verify --witnesses`, by an auditor who has the keys of hosts 1 to 3. */
export function audited(lines: readonly string[], count = 1) {
  const rootKeys = [1, 2, 3].map((n) => base64(keyOf(n)));
  const { header, witnessed, faults, losses } = verified(lines, rootKeys);
  if (header === undefined) throw new Error('the export has no header');
  const period = header.filter;
  const verdict = judgeWitnesses(
    { header, witnessed },
    { count, rootKeys, period, until: undefined },
    String,
  );
  return { ...verdict, losses, broken: faults, lossFaults: lossFaults(losses, period, 'hq') };
}
