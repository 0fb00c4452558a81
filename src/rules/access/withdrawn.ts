/**
 * The flows whose access was withdrawn, and which conntrack has forgotten. The server's next packet would open such a flow again
 * if the rules allow that direction, so the agent notes it here (reconcilers/firewall/withdrawn-flows.ts). Pure.
 */
import type { IpFamily, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import { IPPROTO_TCP, lookupSet, matchFamily, renewInSet } from '../../kernel/nft/expressions.ts';
import { flowKey, flowSet, WITH_OPENER, withoutOpener } from '../shared/flow-keys.ts';
import { FAMILIES } from '../shared/select.ts';
import { segment, udp } from '../shared/shortcuts.ts';

const IPPROTO_UDP = 17;

export const withdrawnSet = (family: IpFamily): NftSet => flowSet('withdrawn', family);

const FORMS = [
  ['TCP', segment, true],
  ['UDP', udp, true],
  ['without ports', withoutOpener, false],
] as const;

/** A stream stays in the set for as long as it sends. If its client may open the flow again, the replies are no first packets. */
export const ifWithdrawn = (then: NftExpression): readonly NftRule[] =>
  FAMILIES.flatMap((family) =>
    FORMS.map(([form, match, hasPorts]) => {
      const [key, { name }] = [flowKey(family, hasPorts)('packet'), withdrawnSet(family)];
      return {
        comment: `its access was withdrawn, ${family}, ${form}`,
        expressions: [
          ...matchFamily(family),
          ...match,
          ...key,
          lookupSet(name),
          ...key,
          renewInSet(name),
          then,
        ],
      };
    }),
  );

/** The addresses are in hex. */
interface Direction {
  readonly source: string;
  readonly destination: string;
  readonly protocol: number;
  readonly sourcePort?: number | undefined;
  readonly port?: number | undefined;
}

const hasPorts = (protocol: number): boolean => protocol === IPPROTO_TCP || protocol === IPPROTO_UDP;
/** The kernel pads each field to 4 bytes. */
const field = (value: number, bytes: number): string =>
  value
    .toString(16)
    .padStart(2 * bytes, '0')
    .padEnd(8, '0');

export function readWithdrawnKey(key: string): Direction {
  const digits = (key.length - 24) / 2;
  const number = (at: number, bytes: number) =>
    Number.parseInt(key.slice(2 * digits + 8 * at).slice(0, 2 * bytes), 16);
  const protocol = number(0, 1);
  return {
    ...{ source: key.slice(0, digits), destination: key.slice(digits, 2 * digits), protocol },
    ...(hasPorts(protocol) && { sourcePort: number(1, 2), port: number(2, 2) }),
  };
}

/** None for a protocol whose reply opens no flow, such as ICMP. */
export function withdrawnKeys({
  source,
  destination,
  protocol,
  sourcePort = 0,
  port = 0,
}: Direction): readonly string[] {
  if (!hasPorts(protocol) && Object.values<number>(WITH_OPENER).includes(protocol)) return [];
  const ports = hasPorts(protocol) ? [sourcePort, port] : [0, 0];
  return [source + destination + field(protocol, 1) + ports.map((one) => field(one, 2)).join('')];
}
