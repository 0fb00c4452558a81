import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { parseMember, parseTyped } from '../../../cli/parse/address.ts';
import { clusterYaml, equivalentCommands } from '../../../cli/setup/by-hand.ts';
import { cidrFault, customerFault, insideFault, nameFault } from '../../../cli/setup/checks.ts';
import { flowCounts, judge } from '../../../cli/setup/prove.ts';
import { forgetState, readState, writeState } from '../../../cli/setup/state.ts';
import { freeName } from '../../../src/vocabulary/text/free-name.ts';

t.test('answers are checked, and the fault says what would do', async (t) => {
  t.equal(nameFault('entry'), undefined);
  t.match(nameFault(''), /1 to 63/);
  t.equal(customerFault('cust_acme'), undefined);
  t.match(customerFault('ac me'), /letters/);
  t.equal(cidrFault('10.0.0.0/8'), undefined);
  t.equal(cidrFault('2001:db8::/32'), undefined);
  t.equal(cidrFault('10.1.2.3/8'), '10.1.2.3/8 has host bits set; the network is 10.0.0.0/8.');
  for (const bad of ['', '10.0.0.0', '10.0.0.0/33', 'x/8', '1/8']) t.ok(cidrFault(bad), bad);
  t.same(parseTyped('http://[2001:db8::1]:8080/'), { host: '2001:db8::1', port: 8080 });
  for (const bad of ['host', 'host:0', 'host:70000', ':1', 'a b:1']) t.equal(parseTyped(bad), undefined, bad);
  t.same(
    ['10.0.0.2', 'http://10.0.0.2/', '2001:db8::1', 'host:81', 'host:0', 'a b'].map(
      (text) => parseMember(text)?.port,
    ),
    [8080, 8080, 8080, 81, undefined, undefined],
  );
  t.equal(insideFault('10.1.2.3:22', '10.0.0.0/8'), undefined);
  t.match(insideFault('11.1.2.3:22', '10.0.0.0/8'), /not in 10\.0\.0\.0\/8/);
  t.match(insideFault('example.com:22', '10.0.0.0/8'), /Enter an IP address/);
});

t.test('a host with the name of another gets the next one', async (t) => {
  t.equal(freeName('debian', ['sydney']), 'debian');
  t.equal(freeName('debian', ['debian', 'debian-2']), 'debian-3');
  t.equal(nameFault(freeName('x'.repeat(63), ['x'.repeat(63)])), undefined);
});

t.test('the state file is private and goes on where it was', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'arctic-setup-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'sub', 'setup.json');
  t.equal(readState(path), undefined);
  const state = { startedAt: '2026-01-01T00:00:00Z', answers: { name: 'entry', join: null } };
  writeState(path, state);
  t.same(readState(path), state);
  t.equal(statSync(path).mode & 0o777, 0o600);
  writeFileSync(path, '{"half');
  t.equal(readState(path), undefined, 'a half-written one is none');
  forgetState(path);
  forgetState(path);
});

t.test('the same by hand, and as a file', async (t) => {
  const plan = {
    license: {
      kind: 'issue',
      customer: 'cust_acme',
      directory: '/root/my roots',
      expires: '90d',
      maxNodes: 40,
      maxServices: 80,
    },
    name: 'entry',
    parent: 'eth0',
    joining: { address: '10.0.0.2:8080' },
    address: null,
    tls: null,
    closed: false,
    onFailure: undefined,
    transport: 'auto',
  } as const;
  const wanted = {
    name: 'entry-exit',
    target: 'peer_2',
    targetName: 'exit',
    destination: '10.9.0.0/16',
    transport: 'auto',
  } as const;
  t.same(
    equivalentCommands(plan, wanted, { url: 'http://localhost:8080', configDir: '/etc/arctic', unit: true }),
    [
      "arctic license root create --out '/root/my roots'",
      "install -D -m 0644 '/root/my roots/root.pub' /etc/arctic/trust-roots/root.pub",
      "arctic license issue --root '/root/my roots/root.key' --customer cust_acme --expires 90d --max-nodes 40 --max-services 80 > /etc/arctic/license.json",
      'arctic agent install --set PARENT_INTERFACE=eth0',
      'arctic bootstrap --url http://localhost:8080 --license-file /etc/arctic/license.json --name entry',
      'arctic peers add 10.0.0.2:8080',
      'arctic services create --name entry-exit --target-peer exit --transport auto',
      'arctic routes add --service entry-exit --priority 100 --dest-cidr 10.9.0.0/16',
    ],
  );
  const rows = (
    [
      { name: 'entry', address: '10.0.0.1:8080', is_local: true, state: 'active' },
      {
        name: 'exit',
        address: '10.0.0.2:8080',
        is_local: false,
        state: 'active',
        api_access: 'internal',
      },
      { name: 'gone', address: '10.0.0.3:8080', is_local: false, state: 'removed' },
      { name: 'exit-before', address: '10.0.0.2:8080', is_local: false, state: 'unreachable' },
    ] as const
  ).map((row, at) => ({ id: `peer_${at}`, endpoints: [], api_access: 'open' as const, ...row }));
  const service = {
    name: 'entry-exit',
    source_peer_id: 'peer_0',
    target_peer_id: 'peer_1',
    id: 'svc_1',
    transport_type: 'tcp',
    requires_interface: false,
    desired_ipv4_cidr: null,
    desired_ipv6_cidr: null,
    fully_transparent: false,
    bandwidth_limit_mbps: 0,
    on_failure: 'direct',
    routes: [{ id: 1, priority: 100, source_cidr: null, dest_cidr: '10.9.0.0/16' }],
  } as const;
  const written = parse(clusterYaml(rows, [service, { ...service, routes: [] }], '/etc/arctic/license.json'));
  t.same(written, {
    version: 'v1',
    license: '/etc/arctic/license.json',
    // Each address once, and an API that was closed is not opened by the file.
    peers: [
      { name: 'entry', address: '10.0.0.1:8080' },
      { name: 'exit', address: '10.0.0.2:8080', api_access: 'internal' },
    ],
    services: [
      {
        name: 'entry-exit',
        source_peer: 'entry',
        target_peer: 'exit',
        transport_type: 'tcp',
        on_failure: 'direct',
        routes: [{ priority: 100, dest_cidr: '10.9.0.0/16' }],
      },
    ],
  });
});

t.test('a connection proves a service only when the engine took it and it got through', async (t) => {
  const metrics = (connections: number, failed: number, opened = connections - failed) =>
    `arctic_tproxy_open_seconds_count{service="svc_1",name="web",side="entry"} ${opened}\n` +
    `arctic_tproxy_connections_total{service="svc_1",name="web",side="exit"} 99\n` +
    `arctic_tproxy_connections_total{service="svc_1",name="web",side="entry"} ${connections}\n` +
    `arctic_tproxy_failed_total{service="svc_1",name="web",side="entry"} ${failed}\n`;
  const none = flowCounts('', 'svc_1');
  t.same(none, { connections: 0, failed: 0, refused: 0, opened: 0 });
  const one = flowCounts(metrics(1, 0), 'svc_1');
  const verdict = (after: typeof one, refusal?: string, bytes = 10) =>
    judge('10.9.0.1:80', 'web', none, after, { refusal, bytes }).proved;
  t.equal(verdict(one), true);
  t.equal(verdict(one, undefined, 0), true, 'a silent server');
  t.equal(verdict(flowCounts(metrics(1, 0, 0), 'svc_1'), undefined, 0), false, 'a silent exit');
  t.equal(verdict(none), false, 'it went another way');
  t.equal(verdict(one, 'connection refused', 0), false);
  t.equal(verdict(flowCounts(metrics(1, 1), 'svc_1')), false);
});
