import type { ClosedPort } from '../gossip/contract.ts';

const listed = (ports: readonly ClosedPort[]): string =>
  new Intl.ListFormat('en').format(
    ports.map(({ protocol, port }) => `${protocol.toUpperCase()} port ${port}`),
  );

/** For the operator: protocol, port, address and direction; null when nothing is closed. */
export function portsReason(closed: readonly ClosedPort[]): string | null {
  const part = (direction: 'in' | 'out', words: (ports: string, host: string) => string): string[] => {
    const ports = closed.filter((port) => port.direction === direction);
    const [first] = ports;
    return first === undefined ? [] : [words(listed(ports), first.host)];
  };
  const parts = [
    ...part('out', (ports, host) => `${ports} of the peer (${host}) for traffic from this host`),
    ...part('in', (ports, host) => `${ports} of this host (${host}) for traffic from the peer`),
  ];
  return parts.length === 0 ? null : `ports are closed: ${parts.join('; ')}`;
}
