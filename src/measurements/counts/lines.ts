/** Keeps `table inet arctic_lines` while this host has peers, and reads it. No method rejects. */
import { isDeepStrictEqual } from 'node:util';
import type { Kernel, NftChange, NftSet, NftTable } from '../../kernel/contract.ts';
import { canonicalTable } from '../../kernel/nft/canonical.ts';
import { textOfAddress } from '../../kernel/rt/cidr.ts';
import { COUNT_SETS, compileLines, hexOfDevice, LINES_TABLE, UPLINK_COUNTS } from '../../rules/lines.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import type { DataPort } from '../../vocabulary/net/data-ports.ts';
import type { Bytes, Counted, ServiceBytes } from '../contract.ts';
import { addBytes } from './payload.ts';
import { type Owners, ownersOf, type PeerPlace } from './peer-places.ts';
import { byPeer, createGrowth } from './wire-bytes.ts';

export interface LineCountsOptions {
  readonly ownPorts: readonly DataPort[];
  readonly firewallOwner: boolean;
}

export interface LineCountsDeps {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly kernel: Pick<Kernel, 'nft' | 'features'>;
  readonly places: () => readonly PeerPlace[];
  /** The interfaces of this host's uplinks. */
  readonly devices: () => readonly string[];
  readonly mtuTo: (ip: string) => number | undefined;
  readonly logger: { warn(fields: object, text: string): void };
}

/** By address in hex; null if unknown. */
type Grown = ReadonlyMap<string, Bytes> | null;

const USUAL_MTU = 1500;
type Growth = ReturnType<typeof createGrowth>;

/** After a failure. Each commit wakes the other programs that watch nftables. */
const RETRY_MS = 30_000;

/** While no place changes, former addresses are looked at only so often. */
const AGING_MS = 60_000;

/** Never a replacement of the table, which would lose its counts. */
function changesOf(before: NftTable, after: NftTable): NftChange[] {
  const lacking = (set: NftSet | undefined, other: NftSet | undefined) => {
    const keys = new Set(other?.elements.map(({ key }) => key));
    return set?.elements.filter(({ key }) => !keys.has(key)) ?? [];
  };
  const ofSets = after.sets
    .flatMap((set, at) => [
      { kind: 'delete-elements', set: set.name, elements: lacking(before.sets[at], set) } as const,
      { kind: 'add-elements', set: set.name, elements: lacking(set, before.sets[at]) } as const,
    ])
    .filter(({ elements }) => elements.length > 0);
  const ofChains = after.chains
    .filter((chain, at) => !isDeepStrictEqual(chain, before.chains[at]))
    .map(({ name, rules }) => ({ kind: 'replace-rules', chain: name, rules }) as const);
  return [...ofSets, ...ofChains];
}

/** Without the counts. */
const configurationOf = ({ chains, sets }: NftTable) => [
  chains,
  sets.filter((set) => set.timeoutMs === undefined),
];

export function createLineCounts(options: LineCountsOptions, deps: LineCountsDeps) {
  const { clock, kernel, logger } = deps;
  const { nft } = kernel;
  let table: { held: NftTable; inputs: string; grow: Growth; growDevices: Growth } | undefined;
  let owned: boolean | undefined;
  /** The generation of nftables at the last comparison. */
  let checkedAt: number | undefined;
  let owners: Owners = new Map();
  let followed = { sources: [] as readonly unknown[], at: 0 };
  /** By interface: read, and not yet taken. */
  let onDevices = new Map<string, Bytes>();
  /** Packets have passed uncounted since the last reading. */
  let hasGap = false;
  let failure: { readonly reason: string; readonly at: number } | undefined;
  /** The reading at the stop. */
  let last: Promise<Grown> | undefined;
  let turn: Promise<unknown> = Promise.resolve();

  function inTurn<Result>(work: () => Promise<Result>): Promise<Result | null> {
    const result = turn.then(work).catch((error: unknown) => {
      const reason = error instanceof Error ? error.message : String(error);
      if (reason !== failure?.reason)
        logger.warn(
          { reason },
          'cannot count the bytes on the wire, so they read as unknown; traffic is not affected',
        );
      [table, hasGap, failure] = [undefined, true, { reason, at: clock.monotonic() }];
      return null;
    });
    turn = result;
    return result;
  }

  /** Without the owner flag another program may change or delete the table. */
  async function isIntact(held: NftTable): Promise<boolean> {
    if (checkedAt !== undefined && (await nft.isOursSince(checkedAt))) return true;
    const { generation, table: there } = await nft.readTable(LINES_TABLE.family, LINES_TABLE.name);
    checkedAt = generation;
    return (
      there !== undefined && isDeepStrictEqual(configurationOf(there), configurationOf(canonicalTable(held)))
    );
  }

  async function follow(): Promise<void> {
    if (table !== undefined && !owned && !(await isIntact(table.held))) [table, hasGap] = [undefined, true];
    const now = clock.monotonic();
    if (last !== undefined || (failure !== undefined && now - failure.at < RETRY_MS)) return;
    // Before the first peer, whose links carry megabytes as soon as it has joined.
    owned ??= options.firewallOwner && (await kernel.features()).nftOwner;
    const [places, devices] = [deps.places(), deps.devices()];
    const sources = [...places, ...devices];
    const isSame =
      followed.sources.length === sources.length && sources.every((one, at) => one === followed.sources[at]);
    if (table !== undefined && isSame && now - followed.at < AGING_MS) return;
    followed = { sources, at: now };
    owners = ownersOf(places, owners, now);
    const peers = [...owners.values()].map(({ address, ports }) => ({ address, ports }));
    // Each reading comes here, and compiling the table would be a tenth of an idle agent's work.
    const inputs = JSON.stringify([peers, devices]);
    if (table?.inputs === inputs) return;
    const wanted = compileLines({ ...options, peers, devices });
    if (table !== undefined) {
      const changes = changesOf(table.held, wanted);
      if (changes.length > 0) await nft.changeTable(wanted, changes);
      Object.assign(table, { held: wanted, inputs });
    } else if (owners.size > 0) {
      await nft.replaceTable({ ...wanted, owned });
      table = {
        held: wanted,
        inputs,
        grow: createGrowth((hex) => deps.mtuTo(textOfAddress(hex) ?? '') ?? USUAL_MTU),
        growDevices: createGrowth(() => USUAL_MTU),
      };
    }
  }

  async function read(): Promise<Grown> {
    await follow();
    if (table === undefined) return hasGap ? null : new Map();
    const tallies = await Promise.all(COUNT_SETS.map((set) => nft.tallies(LINES_TABLE, set)));
    const grown = table.grow(tallies, (address) => owners.has(address), clock.monotonic());
    const devices = new Map(deps.devices().map((name) => [hexOfDevice(name), name]));
    if (devices.size > 0) {
      const counts = await nft.tallies(LINES_TABLE, UPLINK_COUNTS);
      for (const [hex, bytes] of table.growDevices([counts], (one) => devices.has(one), clock.monotonic()))
        addBytes(onDevices, devices.get(hex) ?? '', bytes);
    }
    const isWhole = !hasGap;
    [hasGap, failure] = [false, undefined];
    return isWhole ? grown : null;
  }

  return {
    /** Call it at the start, and when a peer's address may have changed. */
    follow: () => inTurn(follow),

    /** After `stop` it still gives the last bytes. */
    async take(services: readonly ServiceBytes[]): Promise<Counted['lines']> {
      const reading = last ?? inTurn(read);
      last &&= Promise.resolve(null);
      const grown = await reading;
      return grown && byPeer(grown, (address) => owners.get(address)?.peers ?? [], services);
    },

    /** The bytes on the interfaces of the uplinks, up to the last `take`. */
    takeDevices(): ReadonlyMap<string, Bytes> {
      const taken = onDevices;
      onDevices = new Map();
      return taken;
    },

    async stop(): Promise<void> {
      last = inTurn(read);
      await inTurn(async () => owners.size > 0 && nft.deleteTable(LINES_TABLE.family, LINES_TABLE.name));
    },
  };
}
