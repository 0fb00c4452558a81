/** Translates a table of iptables-legacy into the form that iptables-nft gives it (linux/netfilter_ipv4/ip_tables.h). Pure. */
import { readHost16, readHostInt32 } from '../native/byte-order.ts';
import type { NftChain, NftExpression, NftRule, NftTable } from './contract.ts';
import { compare, goTo, jumpTo, loadMeta, loadPayload, maskRegister, verdict } from './nft/expressions.ts';

/** Offsets in struct ipt_entry and ip6t_entry; `source` is that in the IP header, and `goto` a flag. */
const LAYOUTS = {
  ip: { width: 4, source: 12, protocol: 80, flags: 82, goto: 2, target: 88, matches: 112 },
  ip6: { width: 16, source: 8, protocol: 128, flags: 131, goto: 4, target: 140, matches: 168 },
} as const;
type Family = keyof typeof LAYOUTS;

const INVERTED = {
  arrival: 1,
  departure: 2,
  source: 8,
  destination: 16,
  fragment: 32,
  protocol: 64,
} as const;
const HOOKS = ['prerouting', 'input', 'forward', 'output', 'postrouting'] as const;
const PRIORITIES: Readonly<Record<string, number>> = { raw: -300, mangle: -150, nat: -100, security: 50 };
const VERDICTS: Readonly<Record<string, 'drop' | 'accept' | 'return'>> = {
  '-1': 'drop',
  '-2': 'accept',
  '-5': 'return',
};
/** A match or target begins with its size, name and revision. */
const EXTENSION_HEAD = 32;

const textAt = (bytes: Buffer, at: number): string => bytes.toString('utf8', at, bytes.indexOf(0, at));

const extension = (name: 'match' | 'target', bytes: Buffer): NftExpression => ({
  name,
  data: {
    name: textAt(bytes, 2),
    revision: bytes[EXTENSION_HEAD - 1],
    info: bytes.toString('hex', EXTENSION_HEAD, readHost16(bytes, 0)),
  },
});

function testsOf(family: Family, entry: Buffer): readonly NftExpression[] {
  const { width, source, protocol, flags, target, matches } = LAYOUTS[family];
  const isInverted = (flag: number): boolean => (entry.readUInt8(flags + 1) & flag) !== 0;
  const test = (load: NftExpression, at: number, length: number, flag: number): NftExpression[] => {
    const mask = entry.subarray(at + 2 * length, at + 3 * length);
    if (!isInverted(flag) && mask.every((byte) => byte === 0)) return [];
    const value = Buffer.from(mask.map((byte, index) => byte & entry.readUInt8(at + index)));
    return [
      load,
      maskRegister(mask.toString('hex')),
      compare(isInverted(flag) ? '!=' : '==', value.toString('hex')),
    ];
  };
  const tests = [
    ...test(loadPayload('network', source, width), 0, width, INVERTED.source),
    ...test(loadPayload('network', source + width, width), width, width, INVERTED.destination),
    ...test(loadMeta('iifname'), 4 * width, 16, INVERTED.arrival),
    ...test(loadMeta('oifname'), 4 * width + 16, 16, INVERTED.departure),
  ];
  const number = readHost16(entry, protocol);
  if (number !== 0)
    tests.push(
      loadMeta('l4proto'),
      compare(isInverted(INVERTED.protocol) ? '!=' : '==', Buffer.of(number).toString('hex')),
    );
  if (family === 'ip' && entry.readUInt8(flags) & 1)
    tests.push(
      loadPayload('network', 6, 2),
      maskRegister('1fff'),
      compare(isInverted(INVERTED.fragment) ? '==' : '!=', '0000'),
    );
  for (let at = matches; at < readHost16(entry, target); at += readHost16(entry, at))
    tests.push(extension('match', entry.subarray(at)));
  return tests;
}

/** `starts`: for each hook, the offset of its chain among the entries. */
export function translateLegacyTable(
  family: Family,
  name: string,
  starts: readonly (number | undefined)[],
  entries: Buffer,
): NftTable {
  const layout = LAYOUTS[family];
  const targetOf = (entry: Buffer): Buffer => entry.subarray(readHost16(entry, layout.target));
  const codeOf = (entry: Buffer): number => readHostInt32(targetOf(entry), EXTENSION_HEAD);
  const chains = new Map<number, { readonly name: string; readonly own: Buffer[] }>();
  for (let at = 0, own: Buffer[] = []; at < entries.length;) {
    const entry = entries.subarray(at, at + readHost16(entries, at + layout.target + 2));
    const hook = HOOKS[starts.indexOf(at)];
    // An entry with the target ERROR names the chain that follows it, or ends the table.
    const isHeading = textAt(targetOf(entry), 2) === 'ERROR';
    if (hook || isHeading) own = [];
    if (hook) chains.set(at, { name: hook.toUpperCase(), own });
    at += entry.length;
    if (!isHeading) own.push(entry);
    else if (at < entries.length) chains.set(at, { name: textAt(targetOf(entry), EXTENSION_HEAD), own });
  }

  function endOf(entry: Buffer): readonly NftExpression[] {
    const code = textAt(targetOf(entry), 2) === '' ? codeOf(entry) : undefined;
    if (code === undefined || code < 0) {
      const known = VERDICTS[String(code)];
      return [known ? verdict(known) : extension('target', targetOf(entry))];
    }
    // A rule without a target jumps to the next one.
    const chain = chains.get(code)?.name;
    return chain === undefined ? [] : [(entry.readUInt8(layout.flags) & layout.goto ? goTo : jumpTo)(chain)];
  }
  const ruleOf = (entry: Buffer): NftRule => ({
    comment: '',
    expressions: [...testsOf(family, entry), ...endOf(entry)],
  });

  const translated = [...chains].map(([at, chain]): NftChain => {
    const [hook, last] = [HOOKS[starts.indexOf(at)], chain.own.at(-1)];
    const policy = last && VERDICTS[codeOf(last)] === 'accept' ? 'accept' : 'drop';
    return {
      name: chain.name,
      ...(hook && {
        base: { type: name === 'nat' ? 'nat' : 'filter', hook, priority: PRIORITIES[name] ?? 0, policy },
      }),
      rules: chain.own.slice(0, -1).map(ruleOf),
    };
  });
  return { family, name, legacy: true, sets: [], chains: translated };
}
