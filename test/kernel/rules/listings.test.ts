/** The rules of the usual gateways, as `nft list ruleset` prints them. Every change to the rules shows in fixtures/rulesets. */

import t from 'tap';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { LABELS, TIMED_SETS } from '../../../src/rules/state.ts';
import { matchFixture } from '../../snapshot.ts';
import { makeSpaces } from '../netns.ts';
import { GATEWAYS, writeTables } from './gateways.ts';
import { usesIn } from './users.ts';

/** Other versions print the same rules in other words. */
const NFT_OF_LISTINGS = 'v1.0.6';

const uses = new Set<string>();

for (const [name, configure] of Object.entries(GATEWAYS))
  await t.test(name, async (t) => {
    const [gateway] = await makeSpaces(t, 'gateway');
    await gateway.exec('sh', '-ec', 'ip link add lan0 up type veth; ip address add 10.0.0.1/24 dev lan0');
    const kernel = createKernel({ netnsPath: gateway.path });
    await kernel.start();
    t.teardown(() => kernel.stop());
    await writeTables(kernel, configure(t));
    for (const { name } of await kernel.nft.listTables())
      for (const use of usesIn((await kernel.nft.readTable('inet', name)).table)) uses.add(use);
    const listing = (await gateway.exec('nft', 'list', 'ruleset')).replaceAll(/ expires \w+/g, '');
    if ((await gateway.exec('nft', '--version')).includes(NFT_OF_LISTINGS))
      matchFixture(t, `rulesets/${name}.nft`, listing);
  });

await t.test('the table of labels and sets names every writer and reader', async (t) => {
  const declared = [
    ...Object.entries(LABELS).map(([name, [, writers, readers]]) => ({ name, writers, readers })),
    ...Object.entries(TIMED_SETS).map(([name, [, , ...chains]]) => ({
      name,
      writers: chains[0].split(' '),
      readers: chains[1].split(' '),
    })),
  ].flatMap((one) =>
    ['writers', 'readers'].flatMap((role) =>
      one[role].map((user) => new RegExp(`^${one.name} ${role} ${user.replace('*', '.*')}$`)),
    ),
  );
  t.strictSame([...uses].filter((use) => !declared.some((one) => one.test(use))).sort(), []);
});
