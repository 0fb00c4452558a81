/** The rules of the usual gateways, as `nft list ruleset` prints them. Every change to the rules shows in fixtures/rulesets. */
import t from 'tap';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { matchFixture } from '../../snapshot.ts';
import { makeSpaces } from '../netns.ts';
import { GATEWAYS, writeTables } from './gateways.ts';

/** Other versions print the same rules in other words. */
const NFT_OF_LISTINGS = 'v1.0.6';

for (const [name, configure] of Object.entries(GATEWAYS))
  await t.test(name, async (t) => {
    const [gateway] = await makeSpaces(t, 'gateway');
    await gateway.exec('sh', '-ec', 'ip link add lan0 up type veth; ip address add 10.0.0.1/24 dev lan0');
    const kernel = createKernel({ netnsPath: gateway.path });
    await kernel.start();
    t.teardown(() => kernel.stop());
    await writeTables(kernel, configure(t));
    const listing = (await gateway.exec('nft', 'list', 'ruleset')).replaceAll(/ expires \w+/g, '');
    if ((await gateway.exec('nft', '--version')).includes(NFT_OF_LISTINGS))
      matchFixture(t, `rulesets/${name}.nft`, listing);
  });
