/** A table that takes another's place looks twice at each packet until those under way have left. */
import t from 'tap';
import { canonicalTable } from '../../../src/kernel/nft/canonical.ts';
import { swapTable } from '../../../src/reconcilers/nftables/swap.ts';
import { SECOND_LOOK } from '../../../src/rules/capture/table.ts';
import { createFakeKernel } from '../../fake-kernel/kernel.fake.ts';
import { compileRuleset } from '../../kernel/rules/compile.ts';

const [frame] = compileRuleset(
  { services: [], classes: [], transparent_exit: true },
  { listenPort: 17_000, owned: false },
);

t.test('the second look is there while it is needed, and gone after', async (t) => {
  if (frame === undefined) throw new Error('no table');
  const kernel = createFakeKernel();
  await kernel.start();
  t.teardown(() => kernel.stop());
  await kernel.nft.replaceTable(frame);
  const held = async () => (await kernel.nft.readTable('inet', 'arctic')).table;
  let between: unknown;
  await swapTable(kernel.nft, frame, SECOND_LOOK, async () => {
    between = await held();
  });
  for (const name of ['prerouting', 'input', 'output']) {
    const [first, again] = [name, `${name}_again`].map((one) =>
      between.chains.find((chain) => chain.name === one),
    );
    t.strictSame(again.rules.slice(-first.rules.length), first.rules);
    t.strictSame(again.base, { ...first.base, priority: first.base.priority + 1 });
  }
  t.strictSame(await held(), canonicalTable(frame));
});

t.test('another program that commits meanwhile makes the rest stale', async (t) => {
  if (frame === undefined) throw new Error('no table');
  const kernel = createFakeKernel();
  await kernel.start();
  t.teardown(() => kernel.stop());
  const { generation } = await kernel.nft.replaceTable(frame);
  const meddle = async (): Promise<void> => {
    await kernel.other.nft.replaceTable({ family: 'inet', name: 'theirs', sets: [], chains: [] });
  };
  await t.rejects(swapTable(kernel.nft, frame, SECOND_LOOK, meddle, { generation }), { code: 'ESTALE' });
});
