/**
 * Decides whether a client of a service may reach a port of the exit itself. The exit dials such a port over loopback, which
 * firewalls trust. So the host's rules are evaluated for the client's own packets, on the interface that leads to the entry.
 */
import type { OwnServices } from '../../engines/tproxy/contract.ts';
import { addressBits, portBits } from '../../kernel/rule-walk/bits.ts';
import { newPacket } from '../../kernel/rule-walk/packet.ts';
import { walkHandshake } from './handshake.ts';
import { ruleName, tableName } from './names.ts';
import { createFirewallReader, type FirewallDeps } from './reader.ts';

export function createOwnServices(deps: FirewallDeps): OwnServices {
  const { rt } = deps.kernel;
  const firewall = createFirewallReader({ elements: false }, deps);
  return async ({ client, destination, entryAddress }) => {
    const toEntry = entryAddress === undefined ? undefined : await rt.routeTo(entryAddress);
    const toClient = await rt.routeTo(client.address);
    const bits = addressBits(destination.address);
    const { packet, refusals } = await firewall((host) =>
      walkHandshake(
        // A local route makes an address the host's own without an interface.
        { ...host, addresses: [...host.addresses, { cidr: destination.address, bits, linkIndex: 0 }] },
        newPacket({
          kind: 'syn',
          source: { address: addressBits(client.address), port: portBits(client.port) },
          destination: { address: bits, port: portBits(destination.port) },
          arrival: host.links.find(({ index }) => index === toEntry?.oif) ?? 'unknown',
          wayBack: toClient === undefined ? 'none' : toClient.oif === toEntry?.oif ? 'arrival' : 'elsewhere',
        }),
      ),
    );
    const refusal = refusals.at(packet ? 0 : -1);
    if (refusal === undefined) return undefined;
    const cause = (packet && refusal.doubt) ?? refusal;
    return {
      verdict: packet ? 'unknown' : refusal.verdict,
      chain: `${tableName(cause.table)} ${cause.chain}`,
      rule: ruleName(cause),
    };
  };
}
