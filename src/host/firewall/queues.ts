/** Finds out which packets of the tunnels a forward chain hands to a program, such as an intrusion prevention system. Pure. */
import type { Queued } from '../../desired-state/contract.ts';
import { addressBits, varying } from '../../kernel/rule-walk/bits.ts';
import type { Refusal } from '../../kernel/rule-walk/chains.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { newPacket, type Packet } from '../../kernel/rule-walk/packet.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { TUNNEL } from './traffic.ts';

const WAYS = [
  { arrival: 'any', departure: TUNNEL },
  { arrival: TUNNEL, departure: 'any' },
] as const;

/** A queue that no program serves has a known verdict. */
function isServedQueue({ table, chain, position, verdict }: Refusal): boolean {
  const rule = table.chains.find(({ name }) => name === chain)?.rules[(position ?? 0) - 1];
  return (
    verdict === 'unknown' &&
    (rule?.expressions.some(({ name, data }) => name === 'queue' || data?.['name'] === 'NFQUEUE') ?? false)
  );
}

const mayQueue = (host: Host, kind: Packet['kind'], role: Packet['role']): boolean =>
  ['0.0.0.0/0', '::/0'].some((anywhere) => {
    const end = { address: addressBits(anywhere), port: varying(2) };
    const marks = { mark: varying(4), connectionMark: varying(4) };
    const packet = newPacket({ kind, role, source: end, destination: end, tracking: 'tracked', ...marks });
    return WAYS.some((way) => walk(host, ['forward'], { ...packet, ...way }).refusals.some(isServedQueue));
  });

/** A program that judges only first packets sees the SYNs of the relay's connections too, and needs no more. */
export function queuedTraffic(host: Host): Queued {
  if (mayQueue(host, 'ack', 'later') || mayQueue(host, 'ack', 'reply')) return 'tcp';
  return mayQueue(host, 'syn', 'first') || mayQueue(host, 'udp', 'first') ? 'other' : undefined;
}
