/** Follows the host's inner networks (desired-state/inner-networks.ts), and remembers them across a boot. */
import type { Cidr } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import { type Hop, innerNetworks, type KnownNetwork } from '../desired-state/inner-networks.ts';
import { observed } from '../desired-state/observed.ts';
import type { Kernel } from '../kernel/contract.ts';

export interface InnerNetworkDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'watch'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly memory: { get(): string | undefined; set(text: string): Promise<unknown> };
  /** The interfaces of the declared uplinks. */
  readonly uplinks: () => readonly string[];
  readonly logger: { warn(fields: object, text: string): void };
}

const MAIN_TABLE = 254;
/** By RTPROT_*. */
const KINDS: Readonly<Record<number, Hop['kind']>> = { 2: 'connected', 3: 'static', 4: 'static' };
/** Zebra, BIRD and BGP may have a million routes. */
const OF_THE_INTERNET = [11, 12, 186];
/** The guard already has its rules when a port fails, so nothing is urgent. */
const SETTLE_MS = 250;
/** After a read the next one waits this many times as long, because a routing daemon changes routes all the time. */
const REST_FACTOR = 50;
const MAX_REST_MS = 30_000;
const RETRY_MS = 10_000;

async function readHops({ rt }: InnerNetworkDeps['kernel']): Promise<Hop[]> {
  const names = new Map((await rt.links()).map(({ index, name }) => [index, name]));
  const routes = await rt.routes({
    table: MAIN_TABLE,
    where: (length, protocol) => length === 0 || !OF_THE_INTERNET.includes(protocol),
  });
  return routes
    .filter(({ type }) => type === 'unicast')
    .flatMap(({ destination, protocol, ...route }) =>
      (route.nextHops ?? [route]).flatMap(({ oif = 0 }) => {
        const name = names.get(oif);
        return name ? { cidr: destination as Cidr, interface: name, kind: KINDS[protocol] ?? 'other' } : [];
      }),
    );
}

export function createInnerNetworkWatch({ kernel, clock, memory, uplinks, logger }: InnerNetworkDeps) {
  const networks = observed<readonly KnownNetwork[]>(JSON.parse(memory.get() ?? '[]'));
  let unwatch: (() => void) | undefined;
  let cancel: (() => void) | undefined;
  let turn = Promise.resolve();
  let restsUntil = 0;

  async function read(): Promise<void> {
    const begun = clock.monotonic();
    try {
      const hops = await readHops(kernel);
      restsUntil = begun + Math.min(MAX_REST_MS, REST_FACTOR * (clock.monotonic() - begun));
      networks.set(innerNetworks(networks.current(), hops, uplinks()));
      const text = JSON.stringify(networks.current());
      if (text !== (memory.get() ?? '[]')) await memory.set(text);
    } catch (error) {
      logger.warn({ err: error }, 'could not record the internal networks of this host');
      readAfter(RETRY_MS);
    }
  }

  function readAfter(ms: number): void {
    if (unwatch === undefined) return;
    cancel ??= clock.after(ms, () => {
      cancel = undefined;
      turn = turn.then(read);
    });
  }
  const refresh = (): void => readAfter(Math.max(SETTLE_MS, restsUntil - clock.monotonic()));

  return {
    networks,
    refresh,
    start(): Promise<void> {
      // IPv4 reports no routes that go with their link or address.
      unwatch = kernel.watch(({ subsystem, overrun }) => {
        if (overrun || subsystem === 'route' || subsystem === 'link' || subsystem === 'address') refresh();
      });
      turn = read();
      return turn;
    },
    stop(): Promise<void> {
      unwatch?.();
      unwatch = undefined;
      cancel?.();
      return turn;
    },
  };
}
