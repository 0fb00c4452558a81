/** Answers the relay's question about a dial that matches a route of this host (src/desired-state/hub.ts). */
import { constants } from 'node:os';
import { addressBytes } from '../../native/sockaddr.ts';
import type { TproxyConfig } from './contract.ts';
import { encodeOwnVerdict } from './native-commands.ts';
import type { WarnSeldom } from './rate-limited-log.ts';

const IPPROTO_TCP = 6;

const hex = (address: string): string => addressBytes(address).toString('hex');

/** The result is the command for the relay. */
export function hubVerdict(question: string, { exits, hub }: TproxyConfig, warnSeldom: WarnSeldom): Buffer {
  const [service, client = '', address = '', port] = question.split(' ');
  const peer = exits.find(({ serviceId }) => serviceId === service)?.peerId ?? '';
  const onward = hub?.onward(peer, hex(client), hex(address), { protocol: IPPROTO_TCP, port: Number(port) });
  if (onward?.way !== 'refused')
    return encodeOwnVerdict(question, 0, onward?.way === 'carried' ? onward.mark : 0);
  warnSeldom(
    'hub',
    { service, client, destination: `${address} port ${port}`, refused_by: onward.serviceId },
    "connection refused: it matches a service of this exit with on_failure reject, which does not carry it on; 'arctic which' gives the reason",
  );
  return encodeOwnVerdict(question, constants.errno.EACCES);
}
