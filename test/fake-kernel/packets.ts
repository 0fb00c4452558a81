/**
 * Passes the first packet of a flow through the tables and the policy routing of the fake kernel. It shares no code with the product's
 * evaluator of rules, so it can be a witness. test/kernel/simulated-packets.test.ts holds it to the real kernel.
 */
import { endianness } from 'node:os';
import ipaddr from 'ipaddr.js';
import type { Link, NftChain, NftExpression, NftTable, Route } from '../../src/kernel/contract.ts';
import { keyLayout } from '../../src/kernel/nft/data-types.ts';
import type { KernelState } from './kernel.fake.ts';

export interface Packet {
  readonly protocol: 'tcp' | 'udp';
  readonly source: string;
  readonly destination: string;
  readonly port: number;
  /** The name of an interface. */
  readonly arrival: string;
  /** Of the socket that sends it. Such a packet has no arrival, and meets only postrouting. */
  readonly mark?: number;
}

export type Passage = {
  /** The elements of sets in which rules have counted the packet. */
  readonly counted: readonly { table: string; set: string; key: string; data?: string }[];
  /** The addresses that rules have written into the packet. */
  readonly translated?: Partial<Pick<Packet, 'source' | 'destination'>>;
} & (
  | { readonly end: 'dropped' }
  | { readonly end: 'captured'; readonly mark: number }
  | { readonly end: 'left'; readonly device: string }
);

const CONNTRACK_PRIORITY = -200;
const CLIENT_PORT = 40_000;
const RTN = { unicast: 1, local: 2 };
const CT_STATE = { invalid: 1, new: 8 };
const VERDICT = { drop: 0, accept: 1, continue: -1, jump: -3, goto: -4, return: -5 };
/** They change nothing that decides the way of a first packet. */
const NEUTRAL = ['counter', 'limit', 'masq', 'nat', 'queue', 'notrack'];

const word = (value: number) => Buffer.from(Uint32Array.of(value).buffer);
const numberOf = (bytes: Buffer) => bytes[`readUInt32${endianness()}`](0);
const bytesOf = (address: string) => Buffer.from(ipaddr.parse(address).toByteArray());
const nameOf = (link: Link | undefined) => Buffer.from((link?.name ?? '').padEnd(16, '\0'));

const networks = new Map<string, ReturnType<typeof ipaddr.parseCIDR>>();
function parsed(cidr: string) {
  if (!networks.has(cidr)) networks.set(cidr, ipaddr.parseCIDR(cidr));
  return networks.get(cidr);
}
export function covers(cidr: string, address: string): boolean {
  const [one] = parsed(`${address}/0`);
  return one.kind() === parsed(cidr)[0].kind() && one.match(parsed(cidr));
}

const isLocal = ({ addresses }: KernelState, address: string) =>
  addresses.some(({ cidr }) => cidr.startsWith(`${address}/`));

/** As `ip route get`. Without an arrival the packet is the host's own. */
export function routeOf(
  { rules, routes }: KernelState,
  { destination, source, mark, arrival = 'lo' }: Partial<Packet> & { destination: string; mark: number },
): Route | undefined {
  const family = destination.includes(':') ? 'ipv6' : 'ipv4';
  let from = 0;
  for (const rule of rules.filter((one) => one.family === family).sort((a, b) => a.priority - b.priority)) {
    const matches =
      rule.priority >= from &&
      ((mark ^ (rule.fwmark ?? 0)) & (rule.fwmask ?? 0)) === 0 &&
      (rule.iif ?? arrival) === arrival &&
      rule.sourcePort === undefined &&
      (rule.source === undefined || (source !== undefined && covers(rule.source, source)));
    if (!matches) continue;
    if (rules.some((one) => one.family === family && one.priority === rule.goto)) from = rule.goto;
    const [route] = routes
      .filter((one) => one.table === rule.table && covers(one.destination, destination))
      .sort((a, b) => parsed(b.destination)[1] - parsed(a.destination)[1] || a.metric - b.metric);
    if (route !== undefined && route.type !== 'throw') return route;
  }
  return undefined;
}

function headersOf({ protocol, source, destination, port }: Packet): Record<number, Buffer> {
  const number = protocol === 'tcp' ? 6 : 17;
  const start = source.includes(':')
    ? [0x60, 0, 0, 0, 0, 20, number, 64]
    : [0x45, 0, 0, 40, 0, 0, 0x40, 0, 64, number, 0, 0];
  const transport = Buffer.alloc(20);
  transport.writeUInt16BE(CLIENT_PORT, 0);
  transport.writeUInt16BE(port, 2);
  if (protocol === 'tcp') transport.set([0x50, 0x02], 12);
  return { 1: Buffer.concat([Buffer.from(start), bytesOf(source), bytesOf(destination)]), 2: transport };
}

/** `listenPort`: of the host's transparent listener, if it has one. */
export function pass(state: KernelState, packet: Packet, listenPort?: number): Passage {
  const isIpv6 = packet.source.includes(':');
  const headers = headersOf(packet);
  const arrival = state.links.find(({ name }) => name === packet.arrival);
  const registers = Buffer.alloc(80);
  const counted = new Map<string, Passage['counted'][number]>();
  const connection = { 3: word(0), 13: Buffer.alloc(16), 17: Buffer.alloc(2) };
  let [mark, hasSocket, isTracked, isTaken] = [packet.mark ?? 0, false, false, false];
  let departure: Link | undefined;
  let translated: Passage['translated'];

  const at = (register: number) => registers.subarray(register < 8 ? register * 16 : (register - 4) * 4);
  const protocol = () => Buffer.of(packet.protocol === 'tcp' ? 6 : 17);

  /** Undefined ends the rule. */
  function load({ name, data }: NftExpression): Buffer | undefined {
    switch (`${name} ${data.key ?? ''}`) {
      case 'payload ':
        return headers[data.base]?.subarray(data.offset, data.offset + data.len);
      case 'meta 0':
        return word(headers[1].length + headers[2].length);
      case 'meta 3':
        return word(mark);
      case 'meta 4':
        return word(arrival?.index ?? 0);
      case 'meta 5':
        return word(departure?.index ?? 0);
      case 'meta 6':
        return nameOf(arrival);
      case 'meta 7':
        return nameOf(departure);
      case 'meta 15':
        return Buffer.of(isIpv6 ? 10 : 2);
      case 'meta 16':
        return protocol();
      case 'ct 0':
        return word(isTracked ? CT_STATE.new : CT_STATE.invalid);
      case 'ct 10':
        return isTracked ? protocol() : undefined;
      // The direction, the status and the id of a new connection.
      case 'ct 1':
      case 'ct 2':
      case 'ct 23':
        return isTracked ? word(0) : undefined;
      case 'ct 3':
      case 'ct 13':
      case 'ct 17':
        return isTracked ? connection[data.key] : undefined;
      // The original source, of IPv4 and of IPv6.
      case 'ct 19':
      case 'ct 21':
        return isTracked ? headers[1].subarray(...(isIpv6 ? [8, 24] : [12, 16])) : undefined;
      // The priority.
      case 'meta 2':
        return word(0);
      // Transparent, and bound to any address.
      case 'socket 0':
      case 'socket 2':
        return hasSocket ? Buffer.of(1) : undefined;
      case 'ct 6':
      case 'socket 1':
      case 'meta 10':
      case 'exthdr ':
        return undefined;
      case 'fib ': {
        const address = { ...packet, ...translated }[data.flags & 1 ? 'source' : 'destination'];
        if (data.result === 3) return word(isLocal(state, address) ? RTN.local : RTN.unicast);
        const oif = routeOf(state, { destination: address, mark: 0 })?.oif ?? 0;
        if (data.result === 2) return nameOf(state.links.find(({ index }) => index === oif));
        return word(data.flags & 8 && oif !== arrival.index ? 0 : oif);
      }
      default:
        throw new Error(`the fake kernel cannot load ${name} ${JSON.stringify(data)}`);
    }
  }

  function store(register: number, value: Buffer): true {
    at(register).fill(0, 0, 4 * Math.ceil(value.length / 4));
    at(register).set(value);
    return true;
  }

  /** True continues the rule, and false ends it. */
  function run(table: NftTable, expression: NftExpression): boolean | { code: number; chain?: string } {
    const { name, data = {} } = expression;
    const constant = (field: string) => Buffer.from(data[field].value, 'hex');
    const against = (value: Buffer) => at(data.sreg).subarray(0, value.length).compare(value);
    const set = table.sets.find((one) => one.name === data.set);
    const keyIn = (register: number, types) => at(register).toString('hex', 0, keyLayout(types).length);
    // The relay takes a forwarded SYN out of its queue.
    if (name === 'queue' && departure !== undefined && data.number === listenPort) {
      isTaken = true;
      return { code: VERDICT.drop };
    }
    if (NEUTRAL.includes(name)) return true;
    switch (name) {
      case 'immediate':
        return data.data.verdict ?? store(data.dreg, constant('data'));
      case 'reject':
        return { code: VERDICT.drop };
      case 'cmp': {
        const order = against(constant('data'));
        return [order === 0, order !== 0, order < 0, order <= 0, order > 0, order >= 0][data.op];
      }
      case 'range':
        return (against(constant('from')) >= 0 && against(constant('to')) <= 0) === (data.op === 0);
      case 'bitwise': {
        const [source, xor] = [at(data.sreg), constant('xor')];
        at(data.dreg).set(constant('mask').map((mask, index) => (source[index] & mask) ^ xor[index]));
        return true;
      }
      case 'lookup': {
        const key = keyIn(data.sreg, set.keyTypes);
        // Of the elements that expire, a first packet finds only those that count it.
        const found = set.timeoutMs
          ? counted.get([table.name, set.name, key].join())
          : set.elements.find((one) => one.key === key);
        if (found && data.dreg !== undefined) store(data.dreg, Buffer.from(found.data, 'hex'));
        return (found !== undefined) === !data.flags;
      }
      case 'dynset': {
        const element = { table: table.name, set: set.name, key: keyIn(data.sreg, set.keyTypes) };
        const id = Object.values(element).join();
        if (data.op === 2) counted.delete(id);
        else if (data.expression)
          counted.set(id, {
            ...element,
            ...(set.dataType && { data: keyIn(data.sregData, [set.dataType]) }),
          });
        return true;
      }
      case 'tproxy':
        hasSocket = at(data.regPort).readUInt16BE(0) === listenPort;
        return hasSocket;
    }
    if (data.dreg !== undefined) {
      const value = load(expression);
      return value !== undefined && store(data.dreg, value);
    }
    const value = Buffer.from(at(data.sreg).subarray(0, 16));
    if (name === 'payload' && data.base === 1) {
      const address = value.subarray(0, data.len);
      headers[1].set(address, data.offset);
      const side = data.offset + data.len === headers[1].length ? 'destination' : 'source';
      translated = { ...translated, [side]: ipaddr.fromByteArray([...address]).toString() };
    }
    if (name === 'meta' && data.key === 3) mark = numberOf(value);
    if (name === 'ct' && isTracked && data.key === 3) connection[3] = value.subarray(0, 4);
    if (name === 'ct' && isTracked && data.key === 13)
      connection[13] = Buffer.from(connection[13].map((bits, index) => bits | value[index]));
    return true;
  }

  /** Undefined: the chain has returned. */
  function runChain(table: NftTable, { rules }: NftChain): number | undefined {
    for (const { expressions } of rules)
      for (const expression of expressions) {
        const result = run(table, expression);
        if (result === true) continue;
        if (result === false || result.code === VERDICT.continue) break;
        if (result.code === VERDICT.return) return undefined;
        if (result.chain === undefined) return result.code;
        const verdict = runChain(
          table,
          table.chains.find(({ name }) => name === result.chain),
        );
        if (verdict !== undefined || result.code === VERDICT.goto) return verdict;
        break;
      }
    return undefined;
  }

  const passesHook = (hook: string): boolean =>
    state.tables
      .filter(({ family }) => ['inet', isIpv6 ? 'ip6' : 'ip'].includes(family))
      .flatMap((table) =>
        table.chains.filter(({ base }) => base?.hook === hook).map((chain) => ({ table, chain })),
      )
      .sort((a, b) => a.chain.base.priority - b.chain.base.priority)
      .every(({ table, chain }) => {
        isTracked ||= hook !== 'prerouting' || chain.base.priority > CONNTRACK_PRIORITY;
        return (runChain(table, chain) ?? VERDICT[chain.base.policy]) === VERDICT.accept;
      });

  function follow() {
    const isOwn = packet.mark !== undefined;
    if (!isOwn && !passesHook('prerouting')) return undefined;
    const route = routeOf(state, { ...packet, ...translated, mark });
    if (route?.type === 'local')
      return passesHook('input') && hasSocket ? ({ end: 'captured', mark } as const) : undefined;
    departure = state.links.find(({ index, up }) => up && index === route?.oif);
    // Linux forwards no packet that has been given to a socket.
    if (route?.type !== 'unicast' || departure === undefined || hasSocket) return undefined;
    if ([...(isOwn ? [] : ['forward']), 'postrouting'].every(passesHook))
      return { end: 'left', device: departure.name } as const;
    return isTaken ? ({ end: 'captured', mark } as const) : undefined;
  }

  return {
    ...(follow() ?? { end: 'dropped' }),
    counted: [...counted.values()],
    ...(translated && { translated }),
  };
}
