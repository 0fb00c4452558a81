/** Long connections through a service over TCP and one over KCP, and the means to disturb their line. */

import { join } from 'node:path';
import type { Test } from 'tap';
import { read } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { type ClusterOptions, callerOf, createCluster, eventually, type Member } from '../scenes/cluster.ts';

/** One address of the server for each transport. */
const SERVERS = { tcp: '10.91.3.2', kcp: '10.91.3.4' } as const;
const KINDS = ['busy-client', 'busy-server', 'idle-client', 'idle-server'];
const NAMES = Object.values(SERVERS)
  .flatMap((address) => KINDS.map((kind) => `${address} ${kind}`))
  .sort();
const AGENTS = ['entry', 'exit'] as const;
/** Notes the packets of these connections that leave unencrypted, whether the line is up or not. */
const NOTE = 'add @seen { tcp sport . tcp dport . tcp flags counter }';
/** A NAT may give one of these ports to a link between the agents, so the answers of their listeners do not count. */
const WATCH = `table inet watch { set seen { typeof tcp sport . tcp dport . tcp flags; flags dynamic; size 1000; };
  chain out { type filter hook postrouting priority 500;
  oifname wan0 tcp sport != { 8080, 61000 } tcp dport 7100-7103 ${NOTE};
  oifname wan0 tcp sport 7100-7103 ${NOTE}; }; }`;

export const CONNECTIONS = NAMES.length;

export const within = <T>(what: string, probe: () => Promise<T | undefined | false>): Promise<T> =>
  eventually(what, probe, 120_000);

export { read };

interface SiteOptions extends ClusterOptions {
  readonly onFailure?: 'direct' | 'reject';
}

/** A third agent is the fallback exit if it is called `spare`, and chains the services if it is called `hub`. The lab is removed with the test. */
export async function createSite(t: Test, { onFailure = 'direct', ...options }: SiteOptions = {}) {
  const cluster = await createCluster({ ...options, env: { ADVERTISE_ADDRESS: '', ...options.env } });
  const { lab, member, members } = cluster;
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  const spare = members.find(({ agent }) => agent.host.name === 'spare');
  await lab.exec('server', ['ip', 'address', 'add', `${SERVERS.kcp}/24`, 'dev', 'eth0']);
  const paths: string[] = [];
  const hub = members.find(({ agent }) => agent.host.name === 'hub');
  async function connect(from: Member, to: Member, transport: string, address: string): Promise<string> {
    await within('the exit is known', () => read(from, `/v1/peers/${to.identity.peer_id}`));
    const created = await callerOf(from)('POST', '/v1/services', {
      name: `${from === entry ? 'over' : 'onward'}-${transport}`,
      target_peer_id: to.identity.peer_id,
      transport_type: transport,
      on_failure: onFailure,
      ...(spare && { fallback_peer_ids: [spare.identity.peer_id] }),
    });
    const path = `/v1/services/${JSON.parse(created).id}`;
    await callerOf(from)('POST', `${path}/routes`, {
      routes: [{ priority: 100, dest_cidr: `${address}/32` }],
    });
    return path;
  }
  for (const [transport, address] of Object.entries(SERVERS)) {
    if (hub) {
      const path = await connect(hub, exit, transport, address);
      await within(
        'the hub carries',
        async () => (await read(hub, path)).carried_by?.transport === transport,
      );
    }
    paths.push(await connect(entry, hub ?? exit, transport, address));
  }
  const services = () => Promise.all(paths.map((path) => read(entry, path)));
  await applied(members);
  await within('each service has its transport', async () =>
    (await services()).every((one) => one.carried_by?.transport === one.transport_type),
  );

  const start = async (role: string, ...addresses: readonly string[]) => {
    const end = lab.spawn(role, ['python3', '-S', join(import.meta.dirname, 'ends.py'), role, ...addresses]);
    await within(`the ${role} starts`, async () => end.output().includes('ready'));
    return end;
  };
  for (const host of AGENTS) await lab.exec(host, ['nft', WATCH]);
  const ends = [await start('server'), await start('client', ...Object.values(SERVERS))];
  const output = () => ends.map((end) => end.output()).join('');
  const lines = (word: string) => [...output().matchAll(new RegExp(`^(?:${word}) (\\S+ \\S+) ?(.*)$`, 'gm'))];
  const names = (word: string) =>
    lines(word)
      .map(([, name]) => name)
      .sort();
  const allSay = async (word: string) => {
    await within(
      word,
      async () => names(word).length >= CONNECTIONS || names('reset|corrupt').length > 0,
    ).catch(() => {});
    if (names(word).join() !== NAMES.join())
      throw new Error(`not every connection says ${word}:\n${output()}`);
  };
  const signal = (name: NodeJS.Signals) => {
    for (const end of ends) end.kill(name);
  };
  await allSay('alive-0');
  let asked = 0;
  const speak = (): string => {
    signal('SIGUSR1');
    asked += 1;
    return `alive-${asked}`;
  };
  const leaked = async () => {
    const tables = await Promise.all(AGENTS.map((host) => lab.exec(host, ['nft', 'list table inet watch'])));
    return tables.flatMap(({ stdout }) => stdout.match(/\d+ \. \d+ \. .* packets \d+/g) ?? []);
  };
  const onBoth = (commands: string) => Promise.all(AGENTS.map((host) => lab.exec(host, ['nft', commands])));

  return {
    ...cluster,
    entry,
    exit,
    services,
    speak,
    flows: async (by: Member) =>
      (await Promise.all(paths.map((path) => read(by, `${path}/flows`)))).flatMap(({ flows }) => flows),
    /** Drops the packets that arrive over the line and match, at both ends. */
    cut: (match = '') =>
      onBoth(
        `table inet cut { chain in { type filter hook prerouting priority -500; iifname wan0 ${match} drop; }; }`,
      ),
    mend: () => onBoth('delete table inet cut'),
    allWait: (by: Member) =>
      within(
        'all connections wait',
        async () => (await read(by, '/v1/traffic')).resumption.waiting === CONNECTIONS,
      ),
    failedOver: () =>
      within('the services fail over', async () =>
        (await services()).every(({ unreachable }) => unreachable),
      ),
    /** Every connection exchanges checked bytes. The time that this takes is printed, not judged. */
    async lives(event: string): Promise<void> {
      const [began, word] = [Date.now(), speak()];
      await allSay(word);
      const times = lines(word).map(([, , at]) => Number(at) - began);
      t.pass(`${event}: all connections move, after ${Math.min(...times)} to ${Math.max(...times)} ms`);
    },
    /** Half-closes every connection and checks its whole life. */
    async finish(): Promise<void> {
      signal('SIGUSR2');
      await allSay('closed');
      t.same(names('accepted'), NAMES, 'the exit has dialed each destination once');
      t.same(await leaked(), [], 'no packet has left unencrypted');
    },
    /** Waits until both ends of every connection are reset. The result is the time of the first reset. */
    async allReset(): Promise<number> {
      await within('all are reset', async () => names('reset|ended|corrupt').length >= 2 * CONNECTIONS).catch(
        () => t.comment(output()),
      );
      t.same(
        names('reset'),
        [...NAMES, ...NAMES].sort(),
        'both ends of each connection see a reset, never an end',
      );
      return Math.min(...lines('reset').map(([, , rest = '']) => Number(rest.split(' ')[1])));
    },
  };
}
