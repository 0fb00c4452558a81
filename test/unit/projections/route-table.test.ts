import t from 'tap';
import type { RouteTable, Spared } from '../../../projections/desired/contract.ts';
import {
  addressesOf,
  pairChangedRoutes,
  RouteTableEditor,
} from '../../../projections/desired/route-table.ts';
import { addressText } from '../../../src/native/sockaddr.ts';
import type { Cidr } from '../../../src/vocabulary/brand.ts';
import { addressHex } from '../../../src/vocabulary/net/cidr.ts';
import fc from '../../properties.ts';

function rowOf(n: number): Spared {
  const prefixes = { source_cidr: null, dest_cidr: `10.${n >> 8}.${n & 255}.0/24` as Cidr };
  return { ...prefixes, addresses: addressesOf(prefixes) };
}
const listed = (table: RouteTable<Spared>) => table.flatMap(({ blocks }) => blocks.flat());

t.test('every version keeps its rows, and the pairs lead from any version to any other', async (t) => {
  const rows = Array.from({ length: 1_500 }, (_, n) => rowOf(n));
  const run = fc.record({
    from: fc.nat(1_499),
    length: fc.nat(900),
    step: fc.constantFrom(1, 1, 7),
    adds: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(run, { minLength: 8 }), (runs) => {
      const editor = new RouteTableEditor<Spared>();
      const model = new Set<Spared>();
      const versions = runs.map(({ from, length, step, adds }) => {
        for (let n = 0; n < length; n += 1) {
          const row = rows[(from + n * step) % rows.length] as Spared;
          if (model.has(row) !== adds) for (const one of [editor, model]) one[adds ? 'add' : 'delete'](row);
        }
        return { table: editor.table, sorted: rows.filter((row) => model.has(row)) };
      });
      return versions.every(({ table, sorted }) => {
        const held = new Set(listed(table));
        if (held.size !== sorted.length || [...held].some((row, at) => row !== sorted[at])) return false;
        for (const [was, is] of pairChangedRoutes(table, editor.table)) {
          if (was) held.delete(was);
          if (is) held.add(is);
        }
        return held.size === model.size && [...held].every((row) => model.has(row));
      });
    }),
    { numRuns: 25 },
  );
  t.pass();
});

t.test('one change among 20,000 routes is found in one block', async (t) => {
  const editor = new RouteTableEditor<Spared>();
  for (let n = 0; n < 20_000; n += 1) editor.add(rowOf(n));
  const before = editor.table;
  editor.delete(rowOf(7_000));
  const pairs = [...pairChangedRoutes(before, editor.table)];
  t.ok(pairs.length <= 256);
  t.strictSame(
    pairs.filter(([was, is]) => was !== is),
    [[rowOf(7_000), undefined]],
  );
});

t.test('IPv6 addresses in hex, wherever their zeros are', async (t) => {
  const groups = fc.array(fc.constantFrom('0000', '0000', '000a', 'fd71'), { minLength: 8, maxLength: 8 });
  await fc.assert(
    fc.property(
      groups,
      (all) => addressHex(`${addressText(Buffer.from(all.join(''), 'hex'))}/128`) === all.join(''),
    ),
  );
  t.equal(addressHex('::/0'), '0'.repeat(32));
});
