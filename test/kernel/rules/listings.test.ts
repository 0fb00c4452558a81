/** The rules of the usual gateways, as `nft list ruleset` prints them. Every change to the rules shows in fixtures/rulesets. */

import t from 'tap';
import { uplinkMark } from '../../../projections/desired/marks.ts';
import { LABELS, MARK, TIMED_SETS } from '../../../src/rules/state.ts';
import { matchFixture } from '../../snapshot.ts';
import { GATEWAYS, makeGateway } from './gateways.ts';
import { usesIn } from './users.ts';

/** Other versions print the same rules in other words. */
const NFT_OF_LISTINGS = 'v1.0.6';

const uses = new Set<string>();

for (const [name, configure] of Object.entries(GATEWAYS))
  await t.test(name, async (t) => {
    const { gateway, kernel } = await makeGateway(t, configure);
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

/** The tests of the mark, as value and mask, by which other programs choose NAT, a route or a drop. */
const FOREIGN_MARKS = {
  'podman, CNI portmap': [0x2000, 0x2000],
  'kube-proxy, flannel': [0x4000, 0x4000],
  kubelet: [0x8000, 0x8000],
  'Calico, kube-router': [0x1_0000, 0x1_0000],
  'Tailscale masquerade': [0x4_0000, 0xff_0000],
  'Tailscale bypass': [0x8_0000, 0xff_0000],
  'Cilium proxy': [0x200, 0xf00],
  'Cilium replies': [0xa00, 0xe00],
  'Amazon VPC CNI': [0x80, 0x80],
  Istio: [0x539, 0xfff],
  mwan3: [0x100, 0x3f00],
  'wg-quick': [0xca6c, 0xffff_ffff],
};

await t.test('no mark of Arctic meets the NAT rule of another program', async (t) => {
  const { gateway } = await makeGateway(t, GATEWAYS['exit-reject']);
  const tests = Object.values(FOREIGN_MARKS);
  const rules = tests.map(([value, mask]) => `meta mark & ${mask} == ${value} counter;`).join(' ');
  await gateway.exec(
    'nft',
    `table ip other { chain out { type nat hook postrouting priority 100; ${rules} }; }`,
  );
  async function matchesOf(marks: number[]): Promise<string[]> {
    const send = `import socket\nfor at, mark in enumerate([${marks}]): s = socket.socket(type=2); s.setsockopt(1, 36, mark.to_bytes(4, __import__('sys').byteorder)); s.sendto(b'x', ('10.0.0.9', 1 + at))`;
    await gateway.exec('python3', '-Sc', send);
    const counts = [...(await gateway.exec('nft', 'list table ip other')).matchAll(/packets (\d+)/g)];
    return Object.keys(FOREIGN_MARKS).filter((_, at) => counts[at][1] !== '0');
  }
  const numbered = [MARK.own, MARK.arrived].flatMap((kind) =>
    tests.map(([value]) => kind + (value & MARK.numberMask)),
  );
  t.strictSame(await matchesOf([MARK.dial, uplinkMark(1), ...numbered]), []);
  t.strictSame(await matchesOf(tests.map(([value]) => value)), Object.keys(FOREIGN_MARKS), 'their own do');
});
