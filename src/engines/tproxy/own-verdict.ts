/** Answers the relay's question about a destination on this host (src/native/relay/config/own_host.h). */

import { constants } from 'node:os';
import type { OwnServices, TproxyConfig } from './contract.ts';
import type { WarnSeldom } from './rate-limited-log.ts';

const { EACCES, ECONNREFUSED, ETIMEDOUT } = constants.errno;
const ERRORS = { drop: ETIMEDOUT, refuse: ECONNREFUSED, prohibit: EACCES, unknown: EACCES } as const;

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
    const { verdict, ...place } = obstacle;
    deps.warnSeldom(
      `own ${verdict}`,
      { ...fields, ...place },
      verdict === 'unknown'
        ? 'connection to this host refused: Arctic cannot tell whether the firewall allows it; if the client needs the port, accept it before that rule'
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
