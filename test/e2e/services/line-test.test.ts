/** `arctic services test` on real agents. The exit's kernel is the witness of where the bytes go. */

import t from 'tap';
import type { LineTest } from '../../../cli/text/line-test.ts';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { jsonOf } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually, obtainToken } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';

const PORTS = { api: ['tcp', 8080], carrier: ['tcp', 61000], kcp: ['udp', 61000] } as const;
const COUNTERS = Object.entries(PORTS).flatMap(([name, [protocol, port]]) => [
  `add counter inet witness ${name}_up; add rule inet witness in iifname wan0 ${protocol} dport ${port} counter name ${name}_up`,
  `add counter inet witness ${name}_down; add rule inet witness out oifname wan0 ${protocol} sport ${port} counter name ${name}_down`,
]);
const chains = (table: string): string =>
  `add table inet ${table}; add chain inet ${table} in { type filter hook input priority 10; }; ` +
  `add chain inet ${table} out { type filter hook output priority 10; }`;

t.test('a line test', { timeout: 600_000 }, async (t) => {
  const cluster = await createCluster({
    agents: ['entry', 'exit', 'third'],
    env: { HEARTBEAT_SECONDS: '2' },
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  const { route, sh } = siteOf(lab, entry, exit);
  const [call, arctic] = [callerOf(entry), operator(cluster, 0)];
  const within = <T>(what: string, probe: () => Promise<T | false>) => eventually(what, probe, 60_000);
  // The route covers the exit's own address.
  const service = await route(['10.91.0.0/16']);
  await call('PUT', service, { on_failure: 'reject' });
  await lab.exec('exit', ['nft', [chains('witness'), ...COUNTERS].join('; ')]);
  await within('the third host knows the service and its entry', async () => {
    const headers = { 'x-arctic-peer': entry.identity.peer_id };
    return (
      (await member(2).agent.request('GET', service, { token: member(2).token, headers })).status === 200 &&
      callerOf(member(2))('GET', service)
    );
  });

  /** Megabytes since the last call. */
  async function counted(): Promise<Record<string, number>> {
    const { nftables } = JSON.parse(await sh('exit', 'nft -j reset counters table inet witness'));
    const rows: { counter?: { name: string; bytes: number } }[] = nftables;
    return Object.fromEntries(
      rows.flatMap(({ counter }) => (counter ? [[counter.name, counter.bytes / 1e6]] : [])),
    );
  }
  // Without UDP, where the agents' port probes come and go.
  const listeners = async () =>
    Promise.all(['entry', 'exit'].map((host) => sh(host, "ss -Hlntx | awk '{ print $1, $5 }' | sort")));
  const events = async () => JSON.parse(await call('GET', '/v1/events?type=service.line_tested')).events;
  const transfers = ({ download, upload }: LineTest) =>
    [download.ordinary, upload.ordinary, download.arctic, upload.arctic] as const;
  const disturb = (...rules: string[]) =>
    lab.exec('exit', [
      'nft',
      [chains('line'), 'flush table inet line', ...rules.map((rule) => `add rule inet line ${rule}`)].join(
        '; ',
      ),
    ]);
  const reachedBy = (way: string) =>
    within(
      `the entry reaches the exit: ${way}`,
      async () => JSON.parse(await call('GET', `/v1/peers/${exit.identity.peer_id}`)).reached_by === way,
    );
  const change = async (settings: object) => {
    await call('PUT', service, settings);
    await applied([entry, exit]);
  };

  await t.test('asked on a third member, it keeps its byte bound on each port', async (t) => {
    const asked = operator(cluster, 2);
    const { code, stdout, stderr } = await asked(
      'services',
      'test',
      'site',
      '--seconds',
      '30',
      '--megabytes',
      '80',
      '--json',
    );
    t.equal(code, 0, stderr);
    t.match(stderr, /\b30\b.*\b80\b/s, 'a note gives the bounds');
    const result: LineTest = JSON.parse(stdout);
    const transports = ['cubic', 'cubic', 'tcp', 'tcp'];
    t.match(
      transfers(result),
      transports.map((transport) => ({ transport, bytes: 20e6, limited_by: /cpu|bytes/ })),
    );
    t.match(result, { entry: 'entry', exit: 'exit', round_trip_ms: Number, loss: { packets: Number } });

    const megabytes = await counted();
    // Headers, retransmissions and the training of links come on top.
    for (const name of ['api_down', 'api_up', 'carrier_down', 'carrier_up'])
      t.ok((megabytes[name] ?? 0) >= 20 && (megabytes[name] ?? 0) < 35, `${name}: ${megabytes[name]} MB`);
    t.match(await events(), [
      {
        id: result.event_id,
        actor: { id: member(2).identity.client_id },
        data: { download: result.download },
      },
    ]);
    t.match(JSON.stringify(await jsonOf(asked, 'history', 'site')), result.event_id, 'in the history');
    t.match(await call('GET', '/v1/timeline/events'), '"service.line_tested"', 'in the console');
    t.notMatch(await call('GET', '/v1/traffic'), /"first_client":"/, 'a test is no client');
  });

  await t.test('it needs a write scope, and bounds within the limits', async (t) => {
    const reader = JSON.parse(
      await call('POST', '/v1/credentials', { scopes: ['services.read', 'peers.write'] }),
    );
    const token = await obtainToken(entry.agent, reader.client_id, reader.client_secret);
    t.equal((await entry.agent.request('POST', `${service}/test`, { token })).status, 403);
    await t.rejects(call('POST', `${service}/test`, { seconds: 31 }), /400/);
    const stranger = await lab.exec('server', [
      'bash',
      '-c',
      `exec 3<>/dev/tcp/10.91.3.1/8080; printf 'CONNECT line-test.arctic.invalid:1 HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n' >&3; cat <&3`,
    ]);
    t.match(stranger.stdout, /^HTTP\/1.1 403/, 'a host that is no member');
  });

  await t.test('a stalled transfer ends by itself, and the others count', async (t) => {
    const before = await listeners();
    await disturb(
      // Spares the TLS handshake.
      'out tcp sport 8080 meta length > 1400 ct bytes > 8000 drop',
      'in tcp dport 8080 tcp flags & psh == psh meta length < 100 numgen inc mod 19 == 0 drop',
    );
    const running = entry.agent.request('POST', `${service}/test`, {
      token: entry.token,
      body: { seconds: 2, megabytes: 4 },
      timeout: 120_000,
    });
    const sockets = await within('the download stalls', async () => {
      const text = await sh('exit', 'ss -Htin sport = :8080');
      return /^ESTAB +\d+ +\d{5,} .*\n.*/m.exec(text)?.[0] ?? false;
    });
    t.match(sockets, /\bcubic\b/);
    await t.rejects(call('POST', `${service}/test`), /409 .*"CONFLICT"/);
    t.same(await listeners(), before, 'no new socket listens');
    const result: LineTest = (await running).json();
    t.match(transfers(result), [{ error: String }, ...Array(3).fill({ mbps: Number })]);
    t.ok(
      result.loss &&
        result.loss.upload_percent > 1 &&
        result.loss.download_percent < result.loss.upload_percent,
      JSON.stringify(result.loss),
    );
  });

  await t.test('a closed API port leaves the transfers through Arctic', async (t) => {
    await disturb('in iifname wan0 tcp dport 8080 reject with tcp reset');
    // Otherwise the exit dials the entry, and holds that connection open for it.
    await lab.exec('entry', [
      'nft',
      `${chains('mute')}; add rule inet mute in ip saddr ${exit.agent.host.address.ipv4} tcp dport 8080 reject with tcp reset`,
    ]);
    await reachedBy('member');
    const { code, stdout } = await arctic('services', 'test', 'site', '--megabytes', '4', '--json');
    t.equal(code, 6);
    t.match(transfers(JSON.parse(stdout)), [
      ...Array(2).fill({ error: /:8080/ }),
      ...Array(2).fill({ transport: 'tcp', mbps: Number }),
    ]);
  });

  await t.test('ordinary TCP takes the connection that an exit with a closed API port holds', async (t) => {
    await lab.exec('entry', ['nft', 'delete table inet mute']);
    await reachedBy('held');
    const { code, stdout, stderr } = await arctic('services', 'test', 'site', '--megabytes', '4', '--json');
    t.equal(code, 0, stdout + stderr);
    t.match(JSON.parse(stdout).download.ordinary, { transport: 'cubic', mbps: Number });
    await disturb();
    await reachedBy('direct');
  });

  await t.test('Ctrl-C on a third member stops it at both ends', async (t) => {
    await change({ bandwidth_limit_mbps: 1 });
    const recorded = (await events()).length;
    const argv = [...arcticCommand(), 'services', 'test', 'site', '--seconds', '30', '--megabytes', '40'];
    const command = lab.spawn('third', [...argv, '--url', member(2).agent.url], {
      ...operatorEnvironment(lab.host('third')),
      ARCTIC_TOKEN: member(2).token,
    });
    const flows = async (): Promise<{ bytes_in: number; limiter_waits: number }[]> =>
      JSON.parse(await callerOf(exit)('GET', `${service}/flows`)).flows;
    await within("the service's limit holds the download", async () =>
      (await flows()).some((flow) => flow.bytes_in > 100_000 && flow.limiter_waits > 0),
    );
    command.kill('SIGINT');
    await command.ended;
    // The transfer would last 30 s.
    await t.resolves(eventually('the flows end', async () => (await flows()).length === 0, 20_000));
    t.equal((await events()).length, recorded);
  });

  await t.test('over KCP, from an entry that nobody can dial', async (t) => {
    await change({ bandwidth_limit_mbps: 0, transport_type: 'kcp' });
    await lab.exec('entry', ['nft', `${chains('nat')}; add rule inet nat in iifname wan0 ct state new drop`]);
    await exit.agent.stop();
    await lab.startAgent('exit', { env: { HEARTBEAT_SECONDS: '2' } });
    await within('the entry has a session, and KCP', async () => {
      const { endpoints } = JSON.parse(await call('GET', `/v1/peers/${exit.identity.peer_id}`));
      const { carried_by, unreachable } = JSON.parse(await call('GET', service));
      return endpoints[0].startsWith('https:') && !unreachable && carried_by?.transport === 'kcp';
    });
    await counted();
    const { code, stdout, stderr } = await arctic(
      'services',
      'test',
      'site',
      '--seconds',
      '30',
      '--megabytes',
      '20',
      '--json',
    );
    t.equal(code, 0, stdout + stderr);
    t.match(
      transfers(JSON.parse(stdout)),
      ['cubic', 'cubic', 'kcp', 'kcp'].map((transport) => ({ transport, bytes: 5e6 })),
    );
    const megabytes = await counted();
    for (const name of ['api_down', 'api_up', 'kcp_down', 'kcp_up'])
      t.ok((megabytes[name] ?? 0) >= 5, `${name}: ${megabytes[name]} MB`);
  });
});
