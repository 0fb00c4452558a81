/** Answers the relay's question about a destination on this host (src/native/relay/own_host.h). */

import { constants } from 'node:os';
import { addressBytes } from '../../native/sockaddr.ts';
import type { EngineRoutes } from '../contract.ts';
import type { OwnServices, TproxyConfig } from './contract.ts';
import type { WarnSeldom } from './rate-limited-log.ts';

const { EACCES, ECONNREFUSED, ETIMEDOUT } = constants.errno;
const ERRORS = { drop: ETIMEDOUT, refuse: ECONNREFUSED, prohibit: EACCES, unknown: EACCES } as const;

/** Whether a route has exactly this address as its destination. */
function hasRouteTo(routes: EngineRoutes, address: string): boolean {
  const hex = addressBytes(address).toString('hex');
  const family = address.includes(':') ? 'ipv6' : 'ipv4';
  return routes
    .filter((one) => one.family === family && one.dest_length === hex.length * 4)
    .some(({ blocks }) => blocks.some((block) => block.some(({ addresses }) => addresses.endsWith(hex))));
}

/** 0 allows the dial; anything else is the client's errno. The peers in `config` have addresses. Never rejects. */
export async function ownVerdict(
  question: string,
  clientPort: number,
  config: Pick<TproxyConfig, 'exits' | 'peers'>,
  deps: { readonly ownServices: OwnServices; readonly warnSeldom: WarnSeldom },
): Promise<number> {
  const [service, client = '', address = '', port] = question.split(' ');
  const exit = config.exits.find(({ serviceId }) => serviceId === service);
  const fields = { service, client, destination: `${address} port ${port}` };
  try {
    const obstacle = await deps.ownServices({
      client: { address: client, port: clientPort },
      destination: { address, port: Number(port) },
      entryAddress: config.peers.find(({ peerId }) => peerId === exit?.peerId)?.host,
    });
    if (obstacle === undefined) return 0;
    const { verdict, chain } = obstacle;
    const exactly = `${address}/${address.includes(':') ? 128 : 32}`;
    if (verdict === 'unknown' && hasRouteTo(exit?.allowed ?? [], address)) return 0;
    deps.warnSeldom(
      `own ${verdict}`,
      { ...fields, chain },
      verdict === 'unknown'
        ? `connection to this host refused: Arctic cannot tell whether the firewall allows it; accept the port early in that chain, or add a route for ${exactly}`
        : 'connection to this host refused: the firewall does not allow it',
    );
    return ERRORS[verdict];
  } catch (error) {
    deps.warnSeldom(
      'own',
      { ...fields, err: error },
      'connection to this host refused: cannot read the firewall',
    );
    return EACCES;
  }
}
