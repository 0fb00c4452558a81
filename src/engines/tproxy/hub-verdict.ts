/** Answers the relay's question about a dial that matches a route of this host (src/desired-state/hub.ts). */
import { constants } from 'node:os';
import { addressBytes } from '../../native/sockaddr.ts';
import type { TproxyConfig } from './contract.ts';
import type { WarnSeldom } from './rate-limited-log.ts';

const IPPROTO_TCP = 6;

const hex = (address: string): string => addressBytes(address).toString('hex');

/** `errno` 0 allows the dial. `onward` is the mark of the service that carries the flow on, or 0. */
export function hubVerdict(question: string, { exits, hub }: TproxyConfig, warnSeldom: WarnSeldom) {
  const [service, client = '', address = '', port] = question.split(' ');
  const peer = exits.find(({ serviceId }) => serviceId === service)?.peerId ?? '';
  const onward = hub?.onward(peer, hex(client), hex(address), { protocol: IPPROTO_TCP, port: Number(port) });
  if (onward?.way !== 'refused') return { errno: 0, onward: onward?.way === 'carried' ? onward.mark : 0 };
  warnSeldom(
    'hub',
    { service, client, destination: `${address} port ${port}`, refused_by: onward.serviceId },
    "connection refused: it matches a service of this exit with on_failure reject or keep_source, which does not forward it; 'arctic which' gives the reason",
  );
  return { errno: constants.errno.EACCES, onward: 0 };
}
