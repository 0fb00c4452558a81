/** Runs one rule on a packet, as the kernel would. Rate and connection limits count as not reached. Pure. */
import { endianness } from 'node:os';
import type { NftElement, NftExpression, NftRule, NftTable } from '../contract.ts';
import {
  all,
  type Bits,
  bitsOf,
  equals,
  invertedBy,
  masked,
  not,
  type Truth,
  unknown,
  within,
  xor,
} from './bits.ts';
import {
  type Action,
  chooseTracking,
  type Effect,
  ifTracked,
  oneOf,
  queue,
  redirect,
  translate,
  translateSource,
  UNKNOWN_EFFECT,
} from './effects.ts';
import type { Host, Place } from './host.ts';
import { load } from './loads.ts';
import { isIpv6, isTracked, merged, type Packet } from './packet.ts';
import { find } from './sets.ts';
import { matchExtension, runTarget } from './xtables.ts';

/** Numbers of linux/netfilter/nf_tables.h. */
const KEY = { mark: 3, zone: 17, packetType: 19 } as const;
const NFT_NAT_DNAT = 1;
/** Counter, helper, timeout, security mark, expectation. */
const NEUTRAL_OBJECTS: readonly unknown[] = [1, 3, 7, 8, 9];
const NO_REGISTERS = unknown(64);

interface Scene {
  readonly host: Host;
  readonly table: NftTable;
  readonly packet: Packet;
  readonly registers: Bits;
}
/** `value` goes into the expression's destination register. */
type Step = Effect & { readonly value?: Bits };

/** In bits. Registers 1 to 4 have 16 bytes, and those from 8 on divide the same space into words. */
const offsetOf = (register: unknown = 1): number =>
  Number(register) < 8 ? (Number(register) - 1) * 128 : (Number(register) - 8) * 32;

function actionOf(code: number | undefined, chain = ''): Action {
  if (code === -3 || code === -4) return { chain, returns: code === -3 };
  const actions: Record<string, Action> = { 0: 'drop', 1: 'accept', '-1': 'continue', '-5': 'return' };
  return actions[String(code)] ?? 'unknown';
}

/** The value of a verdict map is the raw attribute: a nest of the code and the chain. */
function actionOfElement({ data = '' }: NftElement): Action {
  const bytes = Buffer.from(data.replace('verdict:', ''), 'hex');
  return actionOf(bytes.readInt32BE(8), bytes.toString('utf8', 16).replace(/\0+$/, ''));
}

/** By NFT_CMP_*: equal, unequal, less, at most, greater, at least. */
function compare(value: Bits, operator: number, constant: Bits): Truth {
  if (operator < 2) return invertedBy(operator, equals(value, constant));
  const atMost = within(value, '0'.repeat(value.length), constant);
  const atLeast = within(value, constant, '1'.repeat(value.length));
  return [not(atLeast), atMost, not(atMost), atLeast][operator - 2] ?? 'unknown';
}

function lookUp({ data = {} }: NftExpression, { host, table, packet }: Scene, key: Bits): Step {
  const name = String(data['set']);
  const isChanged = packet.changedSets.includes(`${table.name} ${name}`);
  const { matches, elements } = find(host, table, name, isChanged ? NO_REGISTERS : key);
  if (data['dreg'] === undefined) return { matches: invertedBy(Number(data['flags'] ?? 0) & 1, matches) };
  if (data['dreg'] === 0)
    return elements ? { matches, actions: elements.map(actionOfElement) } : UNKNOWN_EFFECT;
  const only = elements?.length === 1 ? elements[0]?.data : undefined;
  return { matches, value: only === undefined ? NO_REGISTERS : bitsOf(only) };
}

/** A statement that writes to the packet or its connection. */
function write(expression: NftExpression, { packet, host }: Scene, value: Bits): Effect {
  const { name, data = {} } = expression;
  const { key } = data;
  if (name === 'payload') {
    // A field that is not known anyway, such as the TTL, may change.
    const before = load(expression, packet, host) || '';
    return [...before].every((bit, at) => bit === '?' || bit === value[at]) ? {} : UNKNOWN_EFFECT;
  }
  if (name === 'meta' && key === KEY.mark) return { packet: { ...packet, mark: value.slice(0, 32) } };
  if (name === 'ct' && key === KEY.mark) return ifTracked(packet, { connectionMark: value.slice(0, 32) });
  if (name === 'ct' && key === KEY.zone) return chooseTracking(packet, 'template');
  return name === 'meta' && key === KEY.packetType ? UNKNOWN_EFFECT : {};
}

function translation({ name, data = {} }: NftExpression, { packet, host, registers }: Scene): Effect {
  const range = (field: string, length: number): Bits | undefined => {
    const read = (register: unknown): Bits => registers.slice(offsetOf(register)).slice(0, length);
    const least = data[`minimum${field}`];
    return least === undefined ? undefined : oneOf(read(least), read(data[`maximum${field}`] ?? least));
  };
  if (name === 'redir') return redirect(packet, host, range('Port', 16));
  if (data['family'] === (isIpv6(packet) ? 2 : 10)) return {};
  if (data['type'] !== NFT_NAT_DNAT) return translateSource(packet);
  return translate(packet, range('Address', packet.destination.address.length), range('Port', 16));
}

function run(expression: NftExpression, scene: Scene): Step {
  const { name, data = {} } = expression;
  const { host, table, packet, registers } = scene;
  const number = (field: string): number => Number(data[field] ?? 0);
  const constant = (field: string): Bits =>
    bitsOf((data[field] as { readonly value?: string } | undefined)?.value ?? '');
  const source = registers.slice(offsetOf(data['sreg']));
  switch (name) {
    case 'counter':
    case 'log':
    case 'last':
    case 'dup':
    case 'flow_offload':
      return {};
    case 'payload':
    case 'meta':
    case 'ct':
    case 'fib':
    case 'exthdr':
    case 'rt':
    case 'socket': {
      if (data['dreg'] === undefined) return write(expression, scene, source);
      const value = load(expression, packet, host);
      if (value === undefined) return { matches: 'unknown', value: NO_REGISTERS };
      return value === false ? { matches: false } : { value };
    }
    case 'numgen':
    case 'hash':
    case 'osf':
    case 'xfrm':
    case 'quota':
      return { matches: 'unknown', value: NO_REGISTERS };
    case 'cmp': {
      const other = constant('data');
      return { matches: compare(source.slice(0, other.length), number('op'), other) };
    }
    case 'range': {
      const from = constant('from');
      return {
        matches: invertedBy(number('op'), within(source.slice(0, from.length), from, constant('to'))),
      };
    }
    case 'bitwise':
      return {
        value:
          number('op') === 0
            ? xor(masked(source, constant('mask')), constant('xor'))
            : unknown(number('len')),
      };
    case 'byteorder': {
      const swap = (unit: Bits): Bits =>
        endianness() === 'LE' ? (unit.match(/.{8}/g) ?? []).reverse().join('') : unit;
      return {
        value: source.slice(0, 8 * number('len')).replace(new RegExp(`.{${8 * number('size')}}`, 'g'), swap),
      };
    }
    case 'immediate': {
      const { verdict } = data['data'] as {
        readonly verdict?: { readonly code?: number; readonly chain?: string };
      };
      return verdict ? { actions: [actionOf(verdict.code, verdict.chain)] } : { value: constant('data') };
    }
    case 'lookup':
      return lookUp(expression, scene, source);
    case 'dynset': {
      const inner = [data['expression'] ?? [], data['expressions'] ?? []].flat() as NftExpression[];
      return {
        packet: { ...packet, changedSets: [...packet.changedSets, `${table.name} ${data['set']}`] },
        matches: all(...inner.map((one) => run(one, scene).matches ?? true)),
      };
    }
    case 'limit':
      return { matches: invertedBy(number('flags') & 1, true) };
    case 'connlimit':
      // The new connection counts itself. Some kernels drop a packet that has none.
      return isTracked(packet) === true
        ? { matches: invertedBy(number('flags') & 1, number('count') > 0) }
        : UNKNOWN_EFFECT;
    case 'objref':
      return NEUTRAL_OBJECTS.includes(data['type']) ? {} : UNKNOWN_EFFECT;
    case 'notrack':
      return chooseTracking(packet, 'untracked');
    case 'queue':
      if (data['number'] === undefined) return UNKNOWN_EFFECT;
      return queue(host, number('number'), number('total'), (number('flags') & 1) !== 0);
    case 'reject': {
      // By NFT_REJECT_*: ICMP of the family, RST, ICMP of either family.
      const refuses = [data['icmpCode'] === (isIpv6(packet) ? 4 : 3), true, data['icmpCode'] === 1];
      return { actions: [refuses[number('type')] ? 'refuse' : 'prohibit'] };
    }
    case 'nat':
    case 'masq':
    case 'redir':
      return translation(expression, scene);
    case 'match':
      return { matches: matchExtension(expression, packet, host) };
    case 'target':
      return runTarget(expression, packet, host);
    default:
      return UNKNOWN_EFFECT;
  }
}

export interface Outcome {
  /** The rule may take any of these, with `packet`. */
  readonly actions: readonly Action[];
  readonly packet: Packet;
  /** The packet for the next rule, if this one may take no action. */
  readonly passed: Packet | undefined;
  /** The outcome depends on a test that cannot be evaluated. */
  readonly doubtful: boolean;
}

export function runRule(host: Host, place: Place, rule: NftRule, arrived: Packet): Outcome {
  let [packet, registers, doubtful] = [arrived, NO_REGISTERS, false];
  let passed: Packet | undefined;
  for (const expression of rule.expressions) {
    const {
      matches = true,
      actions,
      value,
      packet: changed,
    } = run(expression, { host, table: place.table, packet, registers });
    packet = changed ?? packet;
    if (packet.destination !== arrived.destination) packet = { ...packet, translatedBy: place };
    if (matches === false) break;
    if (matches !== true) passed = merged(passed, packet);
    doubtful ||= matches === 'unknown';
    if (actions !== undefined) return { actions, packet, passed, doubtful };
    if (value !== undefined) {
      const words = value.padEnd(32 * Math.ceil(value.length / 32), '0');
      const at = offsetOf(expression.data?.['dreg']);
      registers = registers.slice(0, at) + words + registers.slice(at + words.length);
    }
  }
  return { actions: [], packet, passed: merged(passed, packet), doubtful };
}
