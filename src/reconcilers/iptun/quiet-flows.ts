import type { PlainSysctl } from '../../kernel/contract.ts';
import type { UdpTimeouts } from '../../kernel/nft/udp-timeouts.ts';
import { QUIET_MS } from '../../rules/state.ts';

/** The conntrack timeouts of a tunnel's UDP flows. An operator's longer timeouts stand. */
export async function readUdpTimeouts(sysctl: Pick<PlainSysctl, 'read'>): Promise<UdpTimeouts> {
  const read = async (key: string) =>
    Math.max(QUIET_MS / 1_000, Number((await sysctl.read(`net.netfilter.${key}`)) ?? 0));
  return {
    unanswered: await read('nf_conntrack_udp_timeout'),
    stream: await read('nf_conntrack_udp_timeout_stream'),
  };
}
