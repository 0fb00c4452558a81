/** Lines differ in the addresses and families that they reach. So each path searches for its own address, as a peer does without uplinks. */

import { type EnginePath, pathKey } from '../engines/contract.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { DataPort, DataPorts } from '../vocabulary/net/data-ports.ts';
import { type AddressChoice, type AddressChoiceDeps, createAddressChoice } from './choose-address.ts';
import type { PlannedPath } from './paths.ts';

/** A search slows down without limit. It starts again so often while an active path fails, ms. */
const AGAIN_MS = 300_000;

export interface PathAddressDeps extends Pick<AddressChoiceDeps, 'clock' | 'changed'> {
  /** Reports each transport over which the holder of the peer's session key answers. */
  readonly probe: (
    peer: PeerId,
    way: { readonly address: string; readonly port: number; readonly mark: number },
    proved: (over: DataPort['protocol']) => void,
  ) => void;
  readonly moved: (peer: PeerId, path: number, from: string | undefined, to: string) => void;
}

interface Search {
  path: PlannedPath;
  ports: DataPorts;
  doubtedAt?: number | undefined;
  readonly choice: AddressChoice;
}

export function createPathAddresses({ clock, changed, probe, moved }: PathAddressDeps) {
  const searches = new Map<string, Search>();

  function begin(peer: PeerId, path: PlannedPath, ports: DataPorts): Search {
    const search: Search = {
      path,
      ports,
      choice: createAddressChoice({
        clock,
        changed,
        listed: () => search.path.candidates.map((host) => ({ ...search.ports, host })),
        resolver: { known: (ip) => [ip], refresh() {}, prefer() {} },
        probe: (_, at, proved) =>
          probe(peer, { address: at.ip, port: at.tproxy_port, mark: search.path.mark }, proved),
        moved: (_, from, to) => moved(peer, path.number, from?.ip, to.ip),
      }),
    };
    return search;
  }

  function end(key: string): void {
    searches.get(key)?.choice.stop();
    searches.delete(key);
  }

  return {
    /** The path at the address that has last proved itself. */
    of(peer: PeerId, planned: PlannedPath, ports: DataPorts | undefined): EnginePath {
      const { candidates, ...path } = planned;
      const key = pathKey(peer, path.number);
      const before = searches.get(key);
      const inUse = before?.choice.inUse(peer)?.ip ?? '';
      const hasChoice = candidates.length > 1 && ports !== undefined;
      if (!hasChoice || !candidates.includes(inUse) || before?.path.mark !== path.mark) end(key);
      if (!hasChoice) return path;
      const search = Object.assign(searches.get(key) ?? begin(peer, planned, ports), {
        path: planned,
        ports,
      });
      searches.set(key, search);
      const ip = search.choice.of(peer)?.ip;
      return ip === undefined ? path : { ...path, ip };
    },
    /** Call it often for each path that the engines have. */
    review(peer: PeerId, number: number, isFailing: boolean): void {
      const search = searches.get(pathKey(peer, number));
      if (search === undefined) return;
      const { doubtedAt, path } = search;
      if (!isFailing) search.doubtedAt = undefined;
      else if (doubtedAt === undefined || (!path.standby && clock.monotonic() - doubtedAt >= AGAIN_MS)) {
        search.doubtedAt = clock.monotonic();
        search.choice.doubt(peer);
      }
    },
    stop(): void {
      for (const key of searches.keys()) end(key);
    },
  };
}
