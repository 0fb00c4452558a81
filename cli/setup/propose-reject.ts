/** A private network behind an exit on the internet has no direct way. A bypass would reach no server, and only send plaintext out. */
import { lookup } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { splitAddress } from '../../events/net/address.ts';
import { isPrivate } from '../../projections/desired/site-networks.ts';
import type { Peer } from '../answers.ts';
import { printable } from '../output/terminal.ts';
import type { OnFailure } from './answers.ts';
import type { Asker } from './ask.ts';
import { readSite, type Site } from './placement.ts';

/** `site.ways` has those to the networks and to the exit. A route of their own, as over MPLS, may reach the servers. Pure. */
export function hasNoDirectWay(
  { ways }: Pick<Site, 'ways'>,
  networks: readonly string[],
  exit: string,
): boolean {
  const hopTo = (network: string) => ways.find((way) => way.network === network);
  const outward = hopTo(exit);
  return (
    outward?.gateway !== undefined &&
    !isPrivate(`${exit}/${isIPv6(exit) ? 128 : 32}`) &&
    networks.every((network) => {
      const { device, gateway } = hopTo(network) ?? {};
      const isOutward =
        device === outward.device && (gateway === outward.gateway || network.includes(':') !== isIPv6(exit));
      return isPrivate(network) && (device === undefined || isOutward);
    })
  );
}

export async function proposeReject(
  asker: Asker,
  networks: readonly string[],
  exit: Peer,
): Promise<OnFailure> {
  const host = await lookup(exit.dialed_at?.ip ?? splitAddress(exit.address).host).catch(() => undefined);
  if (
    host === undefined ||
    !hasNoDirectWay(await readSite([...networks, host.address]), networks, host.address)
  )
    return 'direct';
  const refuses = await asker.confirm({
    flag: 'on-failure',
    message: printable(`Reject this traffic while ${exit.name} is unreachable?`),
    help:
      'The servers have private addresses, so they are unreachable over the internet without Arctic. ' +
      'If you do not reject the traffic during an outage, it leaves this host unencrypted and never ' +
      'arrives.',
    fallback: true,
  });
  return refuses ? 'reject' : 'direct';
}
