/** Where other peers reach this host. */
import { isIPv6 } from 'node:net';
import { hostname } from 'node:os';
import type { Clock } from '../../events/clock.ts';
import type { Address, Rtnetlink } from '../kernel/contract.ts';
import type { Settings } from '../settings.ts';

/** How often the address of the parent interface is looked up again. */
const REFRESH_MS = 30_000;

/** The interface of the default route, IPv4 before IPv6, the lowest metric first; undefined when there is none. */
export async function defaultInterface(rt: Rtnetlink): Promise<string | undefined> {
  const MAIN = 254;
  const routes = await rt.routes({ table: MAIN });
  const [best] = routes
    .filter((route) => /^(0\.0\.0\.0|::)\/0$/.test(route.destination) && route.oif !== undefined)
    .sort((a, b) => Number(a.family === 'ipv6') - Number(b.family === 'ipv6') || a.metric - b.metric);
  if (best === undefined) return undefined;
  return (await rt.links()).find((link) => link.index === best.oif)?.name;
}

/** Not the host's own business only: neither link-local nor loopback (RFC 4291, RFC 3927). */
const routable = (address: Address): boolean => !/^(127\.|169\.254\.|::1\/|fe[89ab])/i.test(address.cidr);

type AddressSettings = Pick<Settings, 'advertiseAddress' | 'apiPort' | 'parentInterface'>;

/**
 * `host:port` that other peers are given: what the operator set, else the first routable address of the parent
 * interface, IPv4 before IPv6. Undefined when there is neither.
 */
async function findAddress(settings: AddressSettings, rt: Rtnetlink): Promise<string | undefined> {
  if (settings.advertiseAddress !== undefined) return settings.advertiseAddress;
  const name = settings.parentInterface ?? (await defaultInterface(rt));
  const link = (await rt.links()).find((one) => one.name === name);
  if (link === undefined) return undefined;
  const addresses = (await rt.addresses(link.index)).filter(routable);
  const chosen = addresses.find((one) => one.family === 'ipv4') ?? addresses[0];
  const host = chosen?.cidr.split('/')[0];
  if (host === undefined) return undefined;
  return isIPv6(host) ? `[${host}]:${settings.apiPort}` : `${host}:${settings.apiPort}`;
}

export interface OwnAddress {
  /** `host:port`; by the name of the host while no address is found. */
  current(): string;
  stop(): void;
}

/** Follows the address, which DHCP may change. */
export async function followOwnAddress(
  settings: AddressSettings,
  deps: {
    readonly rt: Rtnetlink;
    readonly clock: Pick<Clock, 'after'>;
    readonly logger: { warn(fields: object, text: string): void };
  },
): Promise<OwnAddress> {
  const { rt, clock, logger } = deps;
  let found = await findAddress(settings, rt);
  let stopped = false;
  let cancel = (): void => {};
  const refresh = async (): Promise<void> => {
    try {
      found = (await findAddress(settings, rt)) ?? found;
    } catch (error) {
      logger.warn({ err: error }, 'could not read the address of the parent interface');
    }
    wait();
  };
  const wait = (): void => {
    if (!stopped) cancel = clock.after(REFRESH_MS, () => void refresh());
  };
  wait();
  return {
    current: () => found ?? `${hostname()}:${settings.apiPort}`,
    stop() {
      stopped = true;
      cancel();
    },
  };
}
