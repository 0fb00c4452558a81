/** A fast path does what its chain does, and the shortcut for unrouted flows leaves out no route. */
import t from 'tap';
import { findRoute } from '../../../projections/desired/find-route.ts';
import {
  callTo,
  compare,
  counter,
  hostWord,
  loadCt,
  loadImmediate,
  loadMeta,
  maskRegister,
  matchCtLabel,
  NFT_GOTO,
  NFT_JUMP,
  setCtLabel,
  storeCtMark,
  storeMeta,
  verdict,
} from '../../../src/kernel/nft/expressions.ts';
import { finish } from '../../../src/rules/shared/finish.ts';
import { steeringOf } from '../../../src/rules/shared/unrouted.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { routesOf } from '../projections/route-tables.ts';

const CHAINS = ['base', 'a', 'b', 'c'];
const big = (hex: string) => BigInt(`0x${hex}`);

function drawing(seed: number) {
  const random = seededRandom(seed);
  const below = (limit: number) => Math.floor(random.fraction() * limit);
  return {
    below,
    pick: (list) => list[below(list.length)],
    some: (max, make) => Array.from({ length: below(max + 1) }, make),
  };
}

/** The packet has two marks and its labels. Gives the verdict, and logs each counter that the packet meets. */
function run(chains, rules, packet, log: string[]): number | undefined {
  for (const { expressions, comment } of rules) {
    let register = 0n;
    for (const { name, data } of expressions) {
      const [field, { code, chain } = {}] = [`${name}${data.key}`, data.data?.verdict];
      if (name === 'counter') log.push(comment);
      else if (name === 'bitwise') register &= big(data.mask.value);
      else if (name === 'cmp' && (register === big(data.data.value)) !== (data.op === 0)) break;
      else if (chain !== undefined) {
        const result = run(chains, chains.find((one) => one.name === chain).rules, packet, log);
        if (result !== undefined || code === NFT_GOTO) return result;
      } else if (code !== undefined) return code < 0 ? undefined : code;
      else if (name === 'immediate') register = big(data.data.value);
      else if (data.dreg) register = packet[field];
      else if (name !== 'cmp') packet[field] = field === 'ct13' ? packet[field] | register : register;
    }
  }
  return undefined;
}

t.test('drawn chains treat every packet alike with and without fast paths', async (t) => {
  let shortened = 0;
  for (const seed of seeds('1-200')) {
    const { below, pick, some } = drawing(seed);
    const test = () => {
      const mask = 1 + below(3);
      return below(3) === 0
        ? matchCtLabel(pick([0, 1, [0, 1]]), pick([true, false]))
        : [
            pick([loadMeta, loadCt])('mark'),
            maskRegister(hostWord(mask)),
            compare(pick(['==', '!=']), hostWord(below(4) & mask)),
          ];
    };
    const effect = () =>
      pick([
        [counter()],
        setCtLabel(below(2)),
        [pick([loadImmediate(hostWord(below(4))), loadCt('mark')]), pick([storeMeta('mark'), storeCtMark()])],
      ]);
    const chains = CHAINS.map((name, at) => {
      const calls = CHAINS.slice(at + 1).flatMap((one) =>
        [NFT_JUMP, NFT_JUMP, NFT_GOTO].map((code) => [callTo(code, one)]),
      );
      const ends = [[], ...['accept', 'drop', 'return'].map((kind) => [verdict(kind)]), ...calls];
      const rules = some(5, (_, n) => ({
        comment: `${name}${n}`,
        expressions: [...some(3, () => pick([test, test, test, effect])()).flat(), ...pick(ends)],
      }));
      return { name, rules, ...(at === 0 && { base: {} }) };
    });
    const paths = ['one', 'two'].map((name) => ({
      name,
      when: some(4, test).flat(),
      follows: some(2, () => pick(CHAINS)),
    }));
    const fast = finish({ sets: [], chains }, { base: paths }, true)().chains;
    shortened += Number(fast.some(({ name }) => name.startsWith('fast_')));
    for (let bits = 0; bits < 64; bits += 1) {
      const [slow, quick] = [chains, fast].map((all) => {
        const labels = [0, 1]
          .filter((bit) => bits & (16 << bit))
          .reduce((sum, bit) => sum | big(setCtLabel(bit)[0].data.data.value), 0n);
        const [packet, log] = [
          { meta3: big(hostWord(bits & 3)), ct3: big(hostWord((bits >> 2) & 3)), ct13: labels },
          [],
        ];
        return `${run(all, all[0].rules, packet, log) ?? 1} ${Object.values(packet)} ${log}`;
      });
      if (slow !== quick) return t.equal(quick, slow, `seed ${seed}, packet ${bits}`);
    }
  }
  t.ok(shortened > 0, `${shortened} tables had a fast path`);
});

t.test('every packet with a route is in the ranges of the shortcut', async (t) => {
  let spared = 0;
  for (const seed of seeds('1-12')) {
    const { below, pick } = drawing(seed);
    const address = () => [10, below(4) * 60, below(256), below(256)];
    const network = (length) =>
      `${address()
        .map((byte, at) => byte & (0xff00 >> Math.max(0, Math.min(8, length - 8 * at))) & 0xff)
        .join('.')}/${length}`;
    const routes = Array.from({ length: pick([3, 30, 3_000]) }, () =>
      pick([
        () => network(pick([18, 24, 24, 24, 32])),
        () => network(32),
        () => [network(22), pick([null, '0.0.0.0/0', network(17)])],
      ])(),
    );
    const classes = routesOf('svc_a', routes);
    const { ipv4 } = steeringOf({ classes, services: [] }).routed;
    t.ok(ipv4.source.length <= 8 && ipv4.dest.length <= 8);
    for (let n = 0; n < 1_000; n += 1) {
      const [source, dest] = [address(), address()].map((one) => Buffer.from(one).toString('hex'));
      const isWithin = (ranges, hex) => ranges.some(([first, last]) => first <= hex && hex <= last);
      if (isWithin(ipv4.source, source) || isWithin(ipv4.dest, dest)) continue;
      spared += 1;
      if (findRoute(classes, source, dest, { protocol: 17, port: 53 }))
        return t.fail(`seed ${seed}: ${source} to ${dest}`);
    }
  }
  t.ok(spared > 0, `${spared} packets took the shortcut`);
});
