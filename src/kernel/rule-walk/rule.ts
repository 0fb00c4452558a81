/** Evaluates one rule of a foreign firewall for a SYN, as the kernel would. Rate limits count as not reached. Pure. */

import { readHost32 } from '../../native/byte-order.ts';
import type { NftElement, NftRule, NftSet } from '../contract.ts';
import { isIpv6, load, type Syn, unknown } from './syn.ts';
import { matchesExtension } from './xtables.ts';

/** `refuse` is RST or "port unreachable"; `prohibit` is any other ICMP error. */
export type Verdict = 'accept' | 'drop' | 'refuse' | 'prohibit' | 'unknown';
export type Action = Verdict | 'continue' | 'return' | { readonly chain: string; readonly returns: boolean };

export interface Walk {
  readonly syn: Syn;
  /** A rule may have set a mark. */
  marked: boolean;
  /** In place of the SYN's own values and matches, for a walk that stands for many SYNs. */
  readonly load?: typeof load;
  readonly matches?: typeof matchesExtension;
}

/** Expressions and targets of iptables that neither match nor decide. */
const NEUTRAL = new Set([
  'counter',
  'log',
  'last',
  'notrack',
  'LOG',
  'NFLOG',
  'TRACE',
  'CT',
  'NOTRACK',
  'TCPMSS',
  'CHECKSUM',
  'TOS',
  'DSCP',
]);
const NFT_SET_INTERVAL = 4;
const NFT_OBJECT_COUNTER = 1;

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

/** The element for the key at the start of `registers`. Null: there is none. Undefined: that cannot be known. */
function find(set: NftSet | undefined, registers: string): NftElement | null | undefined {
  // Ranges of concatenations, and catch-all elements.
  if (set === undefined || set.elements.some(({ key }) => key.includes('-') || key === '!')) return undefined;
  const key = registers.slice(0, set.elements[0]?.key.replace('!', '').length ?? 0);
  if (key.includes('?')) return undefined;
  const exact = set.elements.find((element) => element.key === key);
  if (exact !== undefined || ((set.flags ?? 0) & NFT_SET_INTERVAL) === 0) return exact ?? null;
  // Elements are sorted, and `key!` is the first key after an interval. The next interval may begin at that very key.
  const bound = set.elements.findLast((element) => element.key <= `${key}!`)?.key.replace('!', '');
  return set.elements.find((element) => element.key === bound) ?? null;
}

const masked = (value: string, mask: string, xor: string): string =>
  value.replace(/./g, (digit, at: number) => {
    const of = (hex: string): number => Number.parseInt(hex.charAt(at), 16);
    return digit === '?' && of(mask) !== 0 ? '?' : ((of(value) & of(mask)) ^ of(xor)).toString(16);
  });

/** Every action that the rule may take: two if it is not known whether it matches. */
export function actionsOf(rule: NftRule, sets: readonly NftSet[], walk: Walk): readonly Action[] {
  let registers = unknown(64);
  let certain = true;
  const offset = (register: unknown): number =>
    Number(register) < 8 ? (Number(register) - 1) * 32 : (Number(register) - 8) * 8;
  const take = (action: Action): readonly Action[] => (certain ? [action] : [action, 'continue']);
  const six = isIpv6(walk.syn);

  for (const expression of rule.expressions) {
    const { name, data = {} } = expression;
    const constant = (field: string): string =>
      (data[field] as { readonly value?: string } | undefined)?.value ?? '';
    const source = registers.slice(offset(data['sreg']));
    const store = (value = unknown(16)): void => {
      const padded = value.padEnd(Math.ceil(value.length / 8) * 8, '0');
      const at = offset(data['dreg']);
      registers = registers.slice(0, at) + padded + registers.slice(at + padded.length);
    };
    const inverted = (Number(data['flags'] ?? 0) & 1) === 1;
    const kind = name === 'target' ? String(data['name']) : name;
    let matches: boolean | undefined = true;
    switch (kind) {
      case 'cmp': {
        const b = constant('data');
        const a = source.slice(0, b.length);
        // The known digits at the start may settle it.
        const open = a.includes('?') && b.startsWith(a.slice(0, a.indexOf('?')));
        matches = open ? undefined : [a === b, a !== b, a < b, a <= b, a > b, a >= b][Number(data['op'])];
        break;
      }
      case 'range': {
        const a = source.slice(0, constant('from').length);
        matches = a.includes('?')
          ? undefined
          : (a >= constant('from') && a <= constant('to')) === (data['op'] === 0);
        break;
      }
      case 'bitwise': {
        const mask = constant('mask');
        store(mask === '' ? undefined : masked(source.slice(0, mask.length), mask, constant('xor')));
        break;
      }
      case 'lookup': {
        const element = find(
          sets.find((set) => set.name === data['set']),
          source,
        );
        if (data['dreg'] === 0 && element !== null)
          return take(element ? actionOfElement(element) : 'unknown');
        matches = element === undefined ? undefined : (element === null) === inverted;
        if (data['dreg']) store(element?.data);
        break;
      }
      case 'immediate': {
        const { verdict } = data['data'] as {
          readonly verdict?: { readonly code?: number; readonly chain?: string };
        };
        if (verdict !== undefined) return take(actionOf(verdict.code, verdict.chain));
        store(constant('data'));
        break;
      }
      case 'reject': {
        // By NFT_REJECT_*: ICMP of the family, RST, ICMP of either family.
        const refuses = [data['icmpCode'] === (six ? 4 : 3), true, data['icmpCode'] === 1][
          Number(data['type'])
        ];
        return take(refuses ? 'refuse' : 'prohibit');
      }
      case 'REJECT': {
        const answer = readHost32(Buffer.from(String(data['info']), 'hex'), 0);
        return take((six ? [4, 6] : [3, 7]).includes(answer) ? 'refuse' : 'prohibit');
      }
      case 'limit':
        matches = !inverted;
        break;
      case 'match':
        matches = (walk.matches ?? matchesExtension)(expression, walk.syn, walk.marked);
        break;
      case 'objref':
      case 'dynset':
      case 'connlimit':
      case 'quota':
        matches = (name === 'objref' && data['type'] === NFT_OBJECT_COUNTER) || undefined;
        break;
      case 'MARK':
      case 'CONNMARK':
        walk.marked = true;
        break;
      default:
        if (data['dreg'] !== undefined) store((walk.load ?? load)(expression, walk.syn, walk.marked));
        // A statement that changes the packet or its connection.
        else if (data['sreg'] !== undefined) walk.marked = true;
        else if (!NEUTRAL.has(kind)) return take('unknown');
    }
    if (matches === false) return ['continue'];
    certain &&= matches === true;
  }
  return ['continue'];
}
