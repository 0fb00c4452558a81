/** One request to a peer's API over a chosen uplink. Its result only names a cause, so it needs no proof. */
import { Client } from 'undici';
import { createMarkedConnector, type MarkedConnectorOptions } from '../kernel/marked-connector.ts';
import { addressBits } from '../kernel/rule-walk/bits.ts';
import { newPacket } from '../kernel/rule-walk/packet.ts';
import { walk } from '../kernel/rule-walk/walk.ts';
import type { Visit } from '../paths/contract.ts';
import { createFirewallReader, type FirewallDeps } from './firewall/reader.ts';
import { endOf, ownAddresses } from './firewall/traffic.ts';
import { isFilteredForItsAddress } from './shared-address.ts';

/** A lost SYN is repeated twice within this time, and a condition is recorded after it, ms. */
const PATIENCE_MS = 3_500;
const MAX_BYTES = 65_536;

export interface Destination {
  readonly scheme: 'http' | 'https';
  readonly ip: string;
  readonly port: number;
  readonly mark: number;
  /** The interface of this host's uplink. */
  readonly device: string | undefined;
}

export function createVisitor(
  deps: FirewallDeps & Pick<MarkedConnectorOptions, 'addon' | 'open' | 'resolver'>,
) {
  const firewall = createFirewallReader({ elements: false }, deps);

  async function ask({ scheme, ip, port, mark }: Destination): Promise<Visit> {
    const client = new Client(`${scheme}://${ip.includes(':') ? `[${ip}]` : ip}:${port}`, {
      connect: createMarkedConnector({
        addon: deps.addon,
        open: deps.open,
        resolver: deps.resolver,
        mark,
        timeoutMs: PATIENCE_MS,
      }),
      maxResponseSize: MAX_BYTES,
    });
    let isConnected = false;
    client.once('connect', () => {
      isConnected = true;
    });
    try {
      const signal = AbortSignal.timeout(PATIENCE_MS);
      const { statusCode, headers, body } = await client.request({ method: 'GET', path: '/livez', signal });
      body.on('error', () => {});
      if (statusCode === 511 || (statusCode >= 300 && statusCode < 400)) return 'portal';
      return String(headers['content-type']).startsWith('application/json') ? 'answered' : 'foreign';
    } catch (error) {
      const code = String(Reflect.get(Object(error), 'code'));
      if (code === 'ECONNREFUSED') return 'refused';
      return isConnected || code.startsWith('ERR_SSL') || code === 'ECONNRESET' ? 'foreign' : 'silent';
    } finally {
      await client.destroy();
    }
  }

  /** A strict reverse path filter, such as firewalld's for IPv6, drops the answers on every uplink but the default route's. */
  async function dropsAnswers({ ip, device }: Destination): Promise<boolean> {
    if (device !== undefined && !ip.includes(':') && (await isFilteredForItsAddress(deps.kernel.rt, device)))
      return true;
    const back = await deps.kernel.rt.routeTo(ip);
    const source = endOf(addressBits(ip));
    return firewall((host) =>
      ownAddresses(host, source.address)
        .filter(({ link }) => link.name === device)
        .some(({ bits, link }) => {
          const wayBack = back?.oif === link.index ? 'arrival' : 'elsewhere';
          const known = { source, destination: endOf(bits), arrival: link, wayBack } as const;
          const answer = newPacket({ ...known, kind: 'syn-ack', role: 'reply' });
          return walk(host, ['prerouting'], answer).packet === undefined;
        }),
    );
  }

  return async (to: Destination): Promise<Visit> => {
    const result = await ask(to);
    if (result === 'silent') return (await dropsAnswers(to).catch(() => false)) ? 'dropped_here' : result;
    // A portal speaks no TLS, or redirects only plain requests.
    const isPortal =
      result === 'foreign' && to.scheme === 'https' && (await ask({ ...to, scheme: 'http' })) === 'portal';
    return isPortal ? 'portal' : result;
  };
}
