import type { Lab } from '../../../ops/lab/lab.ts';
import { callerOf, eventually, type Member } from './cluster.ts';

/** Gives `wan0` another IPv4 address of its network, as a DHCP client does. Returns the new address of the API. */
export async function renumber(lab: Lab, host: string, last: number): Promise<string> {
  const address = lab.host(host).address.ipv4.replace(/\d+$/, String(last));
  const script = `route=$(ip route show dev wan0 scope global)
    ip -4 address flush dev wan0; ip address add ${address}/24 dev wan0; ip route add $route`;
  await lab.exec(host, ['sh', '-ec', script]);
  return `${address}:8080`;
}

/** Waits until `asked` records `peer` at this address. */
export const learns = (asked: Member, peer: Member, address: string): Promise<{ endpoints: string[] }> =>
  eventually(
    `${asked.agent.host.name} learns ${address}`,
    async () => {
      const row = JSON.parse(await callerOf(asked)('GET', `/v1/peers/${peer.identity.peer_id}`));
      return row.address === address && row;
    },
    60_000,
  );
