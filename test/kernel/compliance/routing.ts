/** What every Kernel must do with links, addresses, routes and policy rules. */

import type { Test } from 'tap';
import { readRoutedNetworks } from '../../../src/host/routed-networks.ts';
import type { RouteRequest, RuleRequest } from '../../../src/kernel/contract.ts';
import { ARCTIC_PROTOCOL } from '../../../src/kernel/rt/schema.ts';
import { type MakeSubject, nextNotice, refused } from './subject.ts';

const isAdded = ({ protocol, priority }: { protocol: number; priority: number }): boolean =>
  protocol === 2 && priority > 0 && priority < 32_766;

export function routingCompliance(t: Test, make: MakeSubject): void {
  t.test('links: makes, marks, addresses and removes a MACVLAN', async (t) => {
    const { kernel, parentIndex, reader } = await make(t);
    const noticed = nextNotice(kernel, ({ subsystem }) => subsystem === 'link');
    const request = {
      name: 'svc_01HXYZABCDE',
      parentIndex,
      mac: '02:00:0a:0b:0c:0d',
      alias: 'arctic:svc_01HXYZABCDEF',
    } as const;
    const made = await kernel.rt.createMacvlan(request);
    t.match(made, {
      name: request.name,
      kind: 'macvlan',
      parentIndex,
      mac: request.mac,
      up: false,
    });
    await noticed;
    t.strictSame(
      (await kernel.rt.links()).find((link) => link.index === made.index),
      made,
    );
    await refused(t, kernel.rt.createMacvlan(request), 'EEXIST', /create interface svc_01HXYZABCDE/);
    await refused(
      t,
      kernel.rt.createMacvlan({ ...request, name: 'x', parentIndex: 99_999 }),
      'ENODEV',
      /99999/,
    );

    await kernel.rt.setLink(made.index, { up: true, alias: 'arctic:other', mtu: 1400 });
    const addresses = ['10.20.0.1/24', 'fd20::1/64'];
    for (const address of addresses) {
      await kernel.rt.addAddress(made.index, address);
      await kernel.rt.addAddress(made.index, address);
    }
    const mine = (await kernel.rt.addresses(made.index)).filter((address) => address.scope === 0);
    t.strictSame(mine.map((address) => address.cidr).sort(), addresses);
    // From Linux 5.18 the kernel keeps such tags, and has one on its own ::1.
    const keepsTags = (await kernel.rt.addresses()).some(({ protocol }) => protocol !== undefined);
    t.strictSame(
      [...new Set(mine.map((address) => address.protocol))],
      [keepsTags ? 200 : undefined],
      'tagged as ours',
    );
    t.match(
      (await kernel.rt.links()).find((link) => link.index === made.index),
      { up: true, alias: 'arctic:other', mtu: 1400 },
    );
    t.strictSame([...new Set(mine.map((address) => address.metric))], [0]);
    for (const address of addresses) await kernel.rt.addAddress(made.index, address, 4321);
    const changed = (await kernel.rt.addresses(made.index)).filter((address) => address.scope === 0);
    t.strictSame(changed.map(({ cidr, metric }) => [cidr, metric]).sort(), [
      ['10.20.0.1/24', 4321],
      ['fd20::1/64', 4321],
    ]);
    if (reader !== undefined)
      t.match(await reader.ip('route', 'show', 'dev', request.name), /10\.20\.0\.0\/24 .*metric 4321/);
    if (reader !== undefined) {
      const shown = JSON.parse(
        await reader.ip('-j', '-d', 'address', 'show', 'dev', request.name),
      ) as unknown;
      t.match(shown, [
        {
          ifname: request.name,
          address: request.mac,
          linkinfo: { info_kind: 'macvlan', info_data: { mode: 'bridge' } },
        },
      ]);
    }
    await kernel.rt.deleteAddress(made.index, '10.20.0.1/24');
    await kernel.rt.deleteAddress(made.index, '10.20.0.1/24');
    t.notOk((await kernel.rt.addresses(made.index)).some((address) => address.family === 'ipv4'));
    await kernel.rt.deleteLink(made.index);
    await kernel.rt.deleteLink(made.index);
    t.notOk((await kernel.rt.links()).some((link) => link.index === made.index));
    await refused(t, kernel.rt.setLink(made.index, { up: true }), 'ENODEV', /change device/);
    await refused(t, kernel.rt.addAddress(made.index, '10.0.0.1/33'), 'EINVAL', /10\.0\.0\.1\/33/);
  });

  t.test('several devices go in one request, and no other does', async (t) => {
    const { kernel, parentIndex } = await make(t);
    const before = await kernel.rt.links();
    const indices = [];
    for (const n of [1, 2, 3]) {
      const request = { name: `arctic${n}`, parentIndex, mac: `02:00:00:00:00:1${n}`, alias: 'arctic:test' };
      indices.push((await kernel.rt.createMacvlan(request)).index);
    }
    await kernel.rt.deleteLink();
    for (const _ of ['first', 'again']) await kernel.rt.deleteLink(indices[0], 99_999, indices[2]);
    t.strictSame(
      (await kernel.rt.links()).map(({ index }) => index),
      [...before.map(({ index }) => index), indices[1]],
    );
  });

  t.test('claims: one that cannot be made is told, and keeps no other from being held', async (t) => {
    const { kernel, parentIndex } = await make(t);
    const mac = '02:00:00:00:00:07';
    const gone = { linkIndex: 99_999, mac, address: '10.20.0.1' };
    const claims = [gone, { linkIndex: parentIndex, mac, address: '10.20.0.2' }];
    const refusals = [{ ...gone, call: 'bind', code: 'ENODEV' }];
    t.strictSame(await kernel.claims.hold(claims, new Set()), { conflicts: [], refusals });
    t.strictSame(await kernel.claims.hold([], new Set()), { conflicts: [], refusals: [] });
  });

  t.test('links: says when a bridge comes', async (t) => {
    const { kernel, addBridge } = await make(t);
    const noticed = nextNotice(kernel, ({ subsystem }) => subsystem === 'bridge');
    await addBridge('br0');
    t.match(await noticed, { overrun: undefined });
    t.match(
      (await kernel.rt.links()).find((link) => link.name === 'br0'),
      { kind: 'bridge' },
    );
  });

  t.test('routing: policy rules and local routes, twice the same', async (t) => {
    const { kernel, reader } = await make(t);
    const lo = (await kernel.rt.links()).find((link) => link.name === 'lo')?.index ?? 0;
    const routes: RouteRequest[] = [
      { family: 'ipv4', table: 1000, type: 'local', destination: '0.0.0.0/0', oif: lo },
      { family: 'ipv6', table: 1000, type: 'local', destination: '::/0', oif: lo },
      { family: 'ipv4', table: 100, type: 'local', destination: '10.1.2.0/24', oif: lo, metric: 7 },
    ];
    const rules: RuleRequest[] = [
      { family: 'ipv4', priority: 100, table: 1000, fwmark: 0x77 },
      { family: 'ipv6', priority: 100, table: 1000, fwmark: 0x77 },
      {
        family: 'ipv4',
        priority: 101,
        table: 100,
        fwmark: 0x100,
        fwmask: 0xff00,
        source: '10.0.0.0/8',
        iif: 'lo',
      },
    ];
    for (let round = 0; round < 2; round += 1) {
      for (const route of routes) await kernel.rt.addRoute(route);
      for (const rule of rules) await kernel.rt.addRule(rule);
    }
    const ours = await kernel.rt.routes({ table: 1000 });
    t.match(ours, [
      { family: 'ipv4', type: 'local', destination: '0.0.0.0/0', oif: lo, protocol: 2 },
      { family: 'ipv6', type: 'local', destination: '::/0', oif: lo, protocol: 2 },
    ]);
    t.equal(ours.length, 2);
    const found = (await kernel.rt.rules()).filter(isAdded);
    t.match(found, [
      { family: 'ipv4', priority: 100, table: 1000, fwmark: 0x77, fwmask: 0xffffffff },
      {
        family: 'ipv4',
        priority: 101,
        table: 100,
        fwmark: 0x100,
        fwmask: 0xff00,
        source: '10.0.0.0/8',
        iif: 'lo',
      },
      { family: 'ipv6', priority: 100, table: 1000, fwmark: 0x77, fwmask: 0xffffffff },
    ]);
    t.equal(found.length, 3, 'no rule twice');
    if (reader !== undefined) {
      t.match(await reader.ip('-d', 'rule', 'show'), /100:\s+from all fwmark 0x77 lookup 1000 proto kernel/);
      t.match(await reader.ip('-6', 'route', 'show', 'table', '1000'), /local default dev lo proto kernel/);
    }
    await refused(
      t,
      kernel.rt.addRoute({
        family: 'ipv4',
        table: 100,
        type: 'local',
        destination: '10.1.2.0/24',
        oif: 99_999,
      }),
      'ENODEV',
      /add route 10\.1\.2\.0\/24 to table 100/,
    );
    for (let round = 0; round < 2; round += 1) {
      for (const route of routes) await kernel.rt.deleteRoute(route);
      for (const rule of rules) await kernel.rt.deleteRule(rule);
    }
    t.strictSame(await kernel.rt.routes({ table: 1000 }), []);
    t.notOk((await kernel.rt.rules()).some(isAdded));
    t.ok(
      (await kernel.rt.rules('ipv4')).some((rule) => rule.priority === 32766),
      'the rules of the host are left',
    );
  });

  t.test('routing: the private networks that other programs route, in any table', async (t) => {
    const { kernel } = await make(t);
    const oif = (await kernel.rt.links()).find((link) => link.name === 'lo')?.index ?? 0;
    const [STATIC, BGP] = [4, 186];
    for (const [destination, table, protocol, type = 'unicast'] of [
      ['172.20.5.0/24', 254, STATIC],
      ['172.20.5.0/24', 52, STATIC],
      ['10.0.0.0/8', 1000, BGP],
      ['fd05::/48', 220, STATIC],
      ['172.64.0.0/16', 254, BGP],
      ['0.0.0.0/1', 254, STATIC],
      ['10.1.0.0/24', 254, ARCTIC_PROTOCOL],
      ['192.168.0.0/16', 100, STATIC, 'local'],
    ] as const) {
      const family = destination.includes(':') ? 'ipv6' : 'ipv4';
      await kernel.rt.addRoute({ family, destination, table, protocol, type, oif });
    }
    t.strictSame((await readRoutedNetworks(kernel.rt)).map(({ cidr }) => cidr).sort(), [
      '10.0.0.0/8',
      '172.20.5.0/24',
      'fd05::/48',
    ]);
  });

  t.test("routing: a route of another maker's is left, unless it is named", async (t) => {
    const { kernel } = await make(t);
    const lo = (await kernel.rt.links()).find((link) => link.name === 'lo')?.index ?? 0;
    const ours = { family: 'ipv6', table: 100, type: 'local', destination: 'fd05::/64', oif: lo } as const;
    const route = { ...ours, protocol: 9 };
    await kernel.rt.addRoute(route);
    await kernel.rt.deleteRoute(ours);
    t.match(await kernel.rt.routes({ table: 100 }), [{ destination: 'fd05::/64', protocol: 9 }]);
    await kernel.rt.deleteRoute(route);
    t.strictSame(await kernel.rt.routes({ table: 100 }), []);
  });

  t.test('routing: a rule that goes on with another, and one that is only gone to', async (t) => {
    const { kernel, reader } = await make(t);
    for (const family of ['ipv4', 'ipv6'] as const) {
      const rules: RuleRequest[] = [
        { family, priority: 100, table: 0, goto: 102, iif: 'lo', fwmark: 0x77, fwmask: 0xff },
        { family, priority: 102, table: 0 },
      ];
      for (const rule of [...rules, ...rules]) await kernel.rt.addRule(rule);
      const found = (await kernel.rt.rules(family)).filter(isAdded);
      t.match(found, rules);
      t.equal(found.length, 2, 'no rule twice');
      await refused(
        t,
        kernel.rt.addRule({ family, priority: 100, table: 0, goto: 99 }),
        'EINVAL',
        /rule 100/,
      );
      if (reader !== undefined) {
        const shown = await reader.ip(family === 'ipv4' ? '-4' : '-6', '-d', 'rule');
        t.match(shown, /100:\s+from all fwmark 0x77\/0xff iif lo goto 102 proto kernel\n102:\s+from all nop/);
      }
      for (const rule of [...rules, ...rules]) await kernel.rt.deleteRule(rule);
      t.notOk((await kernel.rt.rules(family)).some(isAdded));
    }
  });

  t.test('routing: no route of IPv6 where that is switched off', async (t) => {
    const { kernel } = await make(t);
    const lo = (await kernel.rt.links()).find((link) => link.name === 'lo')?.index ?? 0;
    const route = { family: 'ipv6', table: 100, type: 'local', destination: '::/0', oif: lo } as const;
    t.equal((await kernel.features()).ipv6, true);
    await kernel.sysctl.write('net.ipv6.conf.lo.disable_ipv6', '1');
    await refused(t, kernel.rt.addRoute(route), 'EACCES', /::\/0/);
    t.equal((await kernel.features()).ipv6, false);
    await kernel.rt.addRule({ family: 'ipv6', priority: 100, table: 100, fwmark: 1 });
    await kernel.sysctl.write('net.ipv6.conf.lo.disable_ipv6', '0');
    await kernel.rt.addRoute(route);
  });

  t.test('routing: another route in the place of ours is replaced', async (t) => {
    const { kernel, parentIndex } = await make(t);
    const lo = (await kernel.rt.links()).find((link) => link.name === 'lo')?.index ?? 0;
    const route = { family: 'ipv4', table: 100, type: 'local', destination: '10.5.0.0/16', oif: lo } as const;
    await kernel.rt.addRoute(route);
    await kernel.rt.addRoute({ ...route, oif: parentIndex });
    const found = await kernel.rt.routes({ table: 100 });
    t.strictSame(
      found.map(({ oif }) => oif),
      [parentIndex],
    );
  });

  t.test('routing: a rule or a route changes its protocol', async (t) => {
    const { kernel } = await make(t);
    const lo = (await kernel.rt.links()).find((link) => link.name === 'lo')?.index ?? 0;
    for (const [family, destination] of [
      ['ipv4', '0.0.0.0/0'],
      ['ipv6', '::/0'],
    ] as const) {
      const rule = { family, priority: 100, table: 100, fwmark: 1 };
      for (const protocol of [200, 2]) {
        await kernel.rt.addRule({ ...rule, protocol });
        await kernel.rt.addRoute({ family, table: 100, type: 'local', destination, oif: lo, protocol });
      }
      await kernel.rt.deleteRule({ ...rule, protocol: 200 });
      const rules = (await kernel.rt.rules(family)).filter(({ table }) => table === 100);
      const routes = await kernel.rt.routes({ family, table: 100 });
      t.strictSame(
        [...rules, ...routes].map(({ protocol }) => protocol),
        [2, 2],
      );
    }
  });
}
