/** Packets in any state of conntrack and of the timed sets, and an interpreter that gives all their effects on one table. */

import { keyLayout } from '../../../src/kernel/nft/data-types.ts';
import { hostWord, interfaceNameBytes, setCtLabel } from '../../../src/kernel/nft/expressions.ts';
import { LABEL, MARK, TIMED_SETS } from '../../../src/rules/state.ts';

const EITHER = [false, true];
const TUNNELS = [MARK.tunnel + 2, MARK.tunnel + 3];
const MARKS = [
  ...[0, 0x4_0000, MARK.service + 1, MARK.service + MARK.sent + 1, MARK.divert, MARK.divert + MARK.sent],
  ...[MARK.own, MARK.own + 1, MARK.dial, MARK.entered, MARK.passed, MARK.dialed, MARK.tunnel + MARK.sent + 2],
  ...TUNNELS,
];
/** This host, its LAN, two routed networks, the Internet, and a link. */
const ADDRESSES = {
  ipv4: ['0a000001', '0a000002', '0a010002', '0a020002', 'cb007109', 'a9fe0001'],
  ipv6: ['fd000000.1', 'fd000000.2', 'fd000001.2', 'fd000002.2', '20010db8.9', 'fe800000.1'].map((one) =>
    one.replace('.', '0'.repeat(23)),
  ),
};
const PROTOCOLS = {
  udp: [17],
  gre: [47],
  ack: [6, 0x10],
  syn: [6, 0x02],
  synack: [6, 0x12],
  ping: [],
  error: [],
};
const STATES = { invalid: 1, established: 2, related: 4, new: 8, untracked: 64 };
const STATUS = { expected: 1, answered: 2, assured: 4, confirmed: 8, snat: 16, dnat: 32 };
const DEVICES = ['', 'lo', 'lan0', 'wan0', 'arctun0002', 'arctun0003'];

const flags = (prefix: string, names: object) => Object.keys(names).map((name) => [prefix + name, EITHER]);

/** The values of each field. A field `in NAME` says whether that timed set has the packet's keys. */
export const FIELDS = {
  family: ['ipv4', 'ipv6'],
  protocol: Object.keys(PROTOCOLS),
  source: [1, 0, 2, 3, 4],
  dest: [2, 0, 1, 3, 4, 5],
  sourcePort: [40_000, 443],
  destPort: [443, 40_000],
  length: [100, 1_400],
  arrival: DEVICES,
  departure: DEVICES.slice(1),
  mark: MARKS,
  ctMark: MARKS,
  value: [...TUNNELS, 0],
  state: Object.keys(STATES),
  isReply: EITHER,
  hasHelper: EITHER,
  hasRouteBack: EITHER,
  socket: ['none', 'plain', 'listener', 'relay'],
  ...Object.fromEntries([...flags('', STATUS), ...flags('label ', LABEL), ...flags('in ', TIMED_SETS)]),
};

function cached<T>(make: (key: T) => Buffer): (key: T) => Buffer {
  const made = new Map<T, Buffer>();
  return (key) => made.get(key) ?? made.set(key, make(key)).get(key);
}
const hex = cached((text: string) => Buffer.from(text, 'hex'));
const word = cached((value: number) => hex(hostWord(value)));
const short = cached((value: number) => hex(value.toString(16).padStart(4, '0')));
const nameBytes = cached((name: string) => hex(interfaceNameBytes(name)));
const or = (a: Buffer, b: Buffer) => a.map((bits, at) => bits | b[at]);
const LABEL_BITS = Object.entries(LABEL).map(([name, bit]) => [
  `label ${name}`,
  hex(setCtLabel(bit)[0].data.data.value),
]);

/** The values that rules can load, by expression and key. NAT shows only in the status. */
function factsOf(packet) {
  const isIpv4 = packet.family === 'ipv4';
  const [source, dest] = [packet.source, packet.dest].map((at) => hex(ADDRESSES[packet.family][at]));
  const [protocol = isIpv4 ? 1 : 58, tcpFlags = 0] = PROTOCOLS[packet.protocol];
  const network = isIpv4
    ? [hex('4500'), short(packet.length), hex('0000400040'), Buffer.of(protocol), hex('0000'), source, dest]
    : [hex('60000000'), short(packet.length), Buffer.of(protocol, 64), source, dest];
  const transport = Buffer.concat([short(packet.sourcePort), short(packet.destPort), Buffer.alloc(60)]);
  transport[13] = tcpFlags;
  if (packet.protocol === 'ping') transport[0] = isIpv4 ? 8 : 128;
  if (packet.protocol === 'error') {
    transport[0] = isIpv4 ? 3 : 1;
    transport.set(Buffer.concat([dest, source]), isIpv4 ? 20 : 16);
  }
  const entry = {
    'ct 1': Buffer.of(Number(packet.isReply)),
    'ct 2': word(Object.entries(STATUS).reduce((sum, [name, bit]) => sum + bit * packet[name], 0)),
    'ct 3': word(packet.ctMark),
    'ct 6': packet.hasHelper ? nameBytes('sip') : undefined,
    'ct 10': Buffer.of(protocol),
    'ct 11': transport.subarray(0, 2),
    'ct 13': LABEL_BITS.reduce((sum, [name, bit]) => (packet[name] ? or(sum, bit) : sum), Buffer.alloc(16)),
    'ct 17': short(0),
    [isIpv4 ? 'ct 19' : 'ct 21']: source,
    [isIpv4 ? 'ct 20' : 'ct 22']: dest,
    'ct 23': word(7),
  };
  const socket = {
    'meta 10': word(0),
    'socket 0': Buffer.of(Number(packet.socket !== 'plain')),
    'socket 1': word({ plain: 0, listener: MARK.own, relay: MARK.own + 1 }[packet.socket] ?? 0),
    'socket 2': Buffer.of(Number(packet.socket === 'listener')),
  };
  return {
    'payload 1': Buffer.concat(network),
    'payload 2': transport,
    'meta 3': word(packet.mark),
    'meta 4': word(DEVICES.indexOf(packet.arrival)),
    'meta 6': nameBytes(packet.arrival),
    'meta 7': nameBytes(packet.departure),
    'meta 15': Buffer.of(isIpv4 ? 2 : 10),
    'meta 16': Buffer.of(protocol),
    'fib 3 1': word(packet.source === 0 ? 2 : 1),
    'fib 3 2': word(packet.dest === 0 ? 2 : 1),
    'fib 2 1': nameBytes(packet.hasRouteBack ? packet.arrival : 'wan0'),
    'fib 1 9': word(Number(packet.hasRouteBack)),
    'fib 1 10': word(Number(packet.hasRouteBack)),
    'ct 0': word(STATES[packet.state]),
    ...(['invalid', 'untracked'].includes(packet.state) ? {} : entry),
    ...(packet.socket === 'none' ? {} : socket),
  };
}

const registers = Buffer.alloc(96);
const at = cached((register: number) =>
  registers.subarray(register < 8 ? register * 16 : (register - 4) * 4),
);

/** Gives the verdict of these base chains and all their effects as a text. `visit` gets the place of each expression that the packet meets. */
export function effectsOf(table, bases, packet, visit = (_rule, _index: number) => {}): string {
  const facts = factsOf(packet);
  const [changed, effects] = [new Map<string, Buffer | undefined>(), new Set<string>()];
  const store = (register: number, value: Buffer | undefined): boolean => {
    if (value)
      at(register)
        .fill(0, 0, 4 * Math.ceil(value.length / 4))
        .set(value);
    return value !== undefined;
  };

  function useSet({ name, data }): boolean {
    const set = table.sets.find((one) => one.name === data.set);
    const key = at(data.sreg).toString('hex', 0, keyLayout(set.keyTypes).length);
    const [id, element] = [`${set.name} ${key}`, set.elements.find((one) => one.key === key)];
    const drawn = packet[`in ${set.name.replace(/_ipv[46]$/, '')}`] ? word(packet.value) : undefined;
    const listed = set.timeoutMs ? drawn : element && hex(element.data ?? '');
    const found = changed.has(id) ? changed.get(id) : listed;
    if (name === 'lookup') return data.dreg ? store(data.dreg, found) : (found !== undefined) === !data.flags;
    const value = data.sregData ? Buffer.from(at(data.sregData).subarray(0, 2)) : hex('');
    changed.set(
      id,
      data.op === 2 ? undefined : (found ?? Buffer.from(at(data.sregData ?? 1).subarray(0, 4))),
    );
    if (data.op !== 2) effects.add(`update ${id} ${value.toString('hex')}`);
    else if (found) effects.add(`delete ${id}`);
    return true;
  }

  function step(expression): boolean | { code: number; chain?: string } {
    const { name, data } = expression;
    const order = (field: string) =>
      at(data.sreg).compare(hex(data[field].value), 0, undefined, 0, data[field].value.length / 2);
    if (name === 'immediate') return data.data.verdict ?? store(data.dreg, hex(data.data.value));
    if (name === 'cmp') return [[0], [-1, 1], [-1], [-1, 0], [1], [0, 1]][data.op].includes(order('data'));
    if (name === 'range') return order('from') < 0 || order('to') > 0;
    if (name === 'lookup' || name === 'dynset') return useSet(expression);
    if (name === 'reject') return { code: 0 };
    if (name === 'bitwise') {
      const [source, xor] = [at(data.sreg), hex(data.xor.value)];
      for (const [index, mask] of hex(data.mask.value).entries())
        source[index] = (source[index] & mask) ^ xor[index];
      return true;
    }
    const field = name === 'fib' ? `fib ${data.result} ${data.flags}` : `${name} ${data.key ?? data.base}`;
    if (data.dreg)
      return store(
        data.dreg,
        name === 'payload' ? facts[field].subarray(data.offset, data.offset + data.len) : facts[field],
      );
    if (!['meta 3', 'ct 3', 'ct 13'].includes(field)) effects.add(field);
    else if (facts[field]) {
      const value = Buffer.from(at(data.sreg).subarray(0, facts[field].length));
      facts[field] = field === 'ct 13' ? or(facts[field], value) : value;
    }
    return true;
  }

  /** Undefined: the chain has returned. */
  function run(name: string): number | undefined {
    for (const rule of table.chains.find((one) => one.name === name).rules)
      for (const [index, expression] of rule.expressions.entries()) {
        visit(rule, index);
        const result = step(expression);
        if (result === true) continue;
        if (result === false) break;
        if (result.chain === undefined) return result.code < 0 ? undefined : result.code;
        const verdict = run(result.chain);
        if (verdict !== undefined || result.code === -4) return verdict;
      }
    return undefined;
  }

  if (bases.some((name) => run(name) === 0)) return 'dropped';
  const state = ['meta 3', 'ct 3', 'ct 13'].map((field) => facts[field]?.toString('hex'));
  return [...state, ...[...effects].sort()].join(', ');
}
