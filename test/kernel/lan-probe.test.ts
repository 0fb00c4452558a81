/** The survey of a shared address's LAN, against the answers of a real kernel. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createLanSurvey } from '../../src/host/shared-lan.ts';
import { createKernel } from '../../src/kernel/kernel.ts';
import { joinByVeth, makeSpaces, mayMakeNamespaces } from './netns.ts';

const skip = !mayMakeNamespaces();

for (const [prefix, length] of [
  ['10.1.0.', 24],
  ['fd01::', 64],
] as const)
  t.test(`who answers in ${prefix}0/${length}`, { skip }, async (t) => {
    const [shared, own, host] = ['1', '11', '2'].map((last) => prefix + last);
    const [gateway, lan] = await makeSpaces(t, 'gateway', 'lan');
    await joinByVeth(
      { netns: gateway, name: 'lan0', addresses: [`${own}/${length}`, `${shared}/${length}`] },
      { netns: lan, name: 'eth0', addresses: [`${host}/${length}`] },
    );
    const kernel = createKernel({ netnsPath: gateway.path });
    await kernel.start();
    t.teardown(() => kernel.stop());
    const ask = createLanSurvey(kernel);
    const survey = async () =>
      ask({ links: await kernel.rt.links(), addresses: await kernel.rt.addresses() }, shared);

    // The kernel starts a new link, and joins the group of a new IPv6 address, in the background.
    async function untilReady(address: string): Promise<void> {
      const isReady = async () =>
        (await gateway.exec('ip', 'link', 'show', 'lan0')).includes('state UP') &&
        (await lan.exec('ip', 'link', 'show', 'eth0')).includes('state UP') &&
        (await lan.exec('ip', 'address', 'show', 'eth0', '-tentative')).includes(`${address}/`) &&
        (length === 24 || (await lan.exec('ip', 'maddress')).includes(`ff02::1:ff00:${address.at(-1)}\n`));
      while (!(await isReady())) await sleep(20);
    }

    await untilReady(host);
    t.equal(await survey(), 'nobody', 'the gateway does not answer itself');
    await gateway.exec('ip', 'neighbour', 'replace', host, 'dev', 'lan0', 'lladdr', '02:00:00:00:00:02');
    t.equal(await survey(), 'hosts');
    t.equal(await lan.exec('ip', 'neighbour', 'show', shared), '', 'the host learns no router from it');
    await gateway.exec('ip', 'address', 'del', `${own}/${length}`, 'dev', 'lan0');
    await gateway.exec('ip', 'address', 'replace', `${shared}/${length}`, 'dev', 'lan0');
    await gateway.exec('ip', 'neighbour', 'replace', host, 'dev', 'lan0', 'lladdr', '02:00:00:00:00:02');
    t.equal(await survey(), 'hosts', 'also without an address of its own');
    await lan.exec('ip', 'address', 'add', `${shared}/${length}`, 'dev', 'eth0');
    await untilReady(shared);
    t.equal(await survey(), 'partner');
    await lan.exec('ip', 'address', 'flush', 'dev', 'eth0');
    t.equal(await survey(), 'nobody');
  });
