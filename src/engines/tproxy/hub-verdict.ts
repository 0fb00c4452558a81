/** Answers the relay's question about a dial that matches a route of this host (src/desired-state/hub.ts). */
import { constants } from 'node:os';
import { addressBytes } from '../../native/sockaddr.ts';
import type { TproxyConfig } from './contract.ts';
import type { WarnSeldom } from './rate-limited-log.ts';

const hex = (address: string): string => addressBytes(address).toString('hex');

/** 0 allows the dial; anything else is the client's errno. */
export function hubVerdict(question: string, { exits, hub }: TproxyConfig, warnSeldom: WarnSeldom): number {
  const [service, client = '', address = '', port] = question.split(' ');
  const peer = exits.find(({ serviceId }) => serviceId === service)?.peerId ?? '';
  const refusing = hub?.refusedBy(peer, hex(client), hex(address));
  if (refusing === undefined) return 0;
  warnSeldom(
    'hub',
    { service, client, destination: `${address} port ${port}`, refused_by: refusing },
    'connection refused: it matches a service of this exit with on_failure reject, and would leave unencrypted; give the entry a service to the far exit',
  );
  return constants.errno.EACCES;
}
