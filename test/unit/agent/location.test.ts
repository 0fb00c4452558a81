import t from 'tap';
import { decideMove } from '../../../src/commands/move.ts';
import { requirePeer } from '../../../src/commands/peers.ts';
import { chooseAddress, type HostAddress } from '../../../src/host/address.ts';
import { type Node, World } from '../../simulation/world.ts';

t.test('a host keeps its interface and family where it can, and returns from a substitute', async (t) => {
  const parse = (text: string): HostAddress => {
    const [host = '', device = ''] = text.replace('!', '').split('%');
    return { host, device, ...(text.endsWith('!') && { deprecated: true }) };
  };
  const home = parse('10.0.0.1%eth1');
  for (const [recorded, present, host, isSubstitute] of [
    ['10.0.0.1', '10.0.0.9%eth1 10.0.0.1%eth1', '10.0.0.1', false],
    ['10.0.0.1', '10.0.0.1%br0 10.5.0.1%eth0', '10.0.0.1', false],
    ['10.0.0.1', '10.5.0.1%eth0 10.0.0.9%eth1', '10.0.0.9', false],
    ['10.0.0.1', 'fd00::1%eth0 10.5.0.1%eth0', '10.5.0.1', true],
    ['10.0.0.1', 'fd00::1%eth0 172.17.0.1%docker0', 'fd00::1', true],
    ['FD00:0::2', 'fd00::1%eth0 fd00::2%eth0', 'fd00::2', true],
    ['fd00::1', 'fd00::1%eth0 10.0.0.9%eth1', '10.0.0.9', false],
    ['10.5.0.1', '10.5.0.1%eth0 10.0.0.1%eth1', '10.0.0.1', false],
    ['10.5.0.1', '10.5.0.1%eth0 192.168.0.1%eth1', '10.5.0.1', true],
    ['10.0.0.1', '172.17.0.1%docker0', undefined, undefined],
  ] as const) {
    const all = present.split(' ').map(parse);
    const chosen = chooseAddress(
      { all, uplink: all.filter(({ device }) => device === 'eth0') },
      recorded,
      home,
    );
    t.same(
      [chosen?.address.host, chosen?.isSubstitute],
      [host, isSubstitute],
      `${recorded} among ${present}`,
    );
  }
  // `!` marks a deprecated address.
  for (const [recorded, present, host, isSubstitute] of [
    ['2001:db8::1', '2001:db8::1%eth0! fd00::1%eth0 2001:db8::9%eth0', '2001:db8::9', false],
    ['2001:db8::1', '2001:db8::1%eth0! 10.5.0.1%eth0', '10.5.0.1', true],
    ['2001:db8::1', '2001:db8::1%eth0! fd00::1%eth0', 'fd00::1', true],
    ['fd00::1', 'fd00::1%eth0 2001:db8::9%eth0', '2001:db8::9', false],
    ['2001:db8::1', '2001:db8::8%eth0! 2001:db8::1%eth0!', '2001:db8::1', false],
    ['2001:db8::1', '2001:db8::8%eth0!', undefined, undefined],
  ] as const) {
    const all = present.split(' ').map(parse);
    const chosen = chooseAddress({ all, uplink: all }, recorded, parse('2001:db8::1%eth0'));
    t.same(
      [chosen?.address.host, chosen?.isSubstitute],
      [host, isSubstitute],
      `${recorded} among ${present}`,
    );
  }
});

t.test('only another agent with the same key counts as the original', async (t) => {
  const world = new World(1);
  const [a, b] = world.cluster(2) as [Node, Node];
  const probe = (node: Node) => {
    node.running.clones.findOriginal(() => {});
    world.time.advance(1_000);
    return node.running.clones.report();
  };
  const none = { original: undefined, clone: undefined };
  t.same(probe(b), none, 'the address leads back to the agent itself');
  const twin = world.add({ twinOf: b });
  twin.start();
  t.equal(probe(twin).original, b.address);
  t.equal(b.running.clones.report().clone, twin.address);
  twin.kill();
  world.time.advance(90_000);
  b.append({ type: 'peer.updated', entity: b.peerId, data: { address: a.address } });
  t.same([probe(b), a.running.clones.report()], [none, none], 'another member has got the address');
});

t.test('a member that missed the announcement of a move still learns it', async (t) => {
  const world = new World(1);
  const [a, b] = world.cluster(2) as [Node, Node];
  world.groups = (node) => node.index;
  Object.assign(b, { address: '10.9.9.9:8080' });
  b.append(...decideMove(requirePeer(b.views, b.peerId), '10.9.9.9').events);
  world.time.advance(1_000);
  world.groups = undefined;
  t.ok(world.until(() => a.views.peers.get(b.peerId)?.address === b.address, 10_000));
});
