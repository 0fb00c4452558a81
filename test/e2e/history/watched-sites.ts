/** Three connected sites, with probes between all their LANs and a capture at the provider. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import type { Span } from '../../cluster/contract.ts';
import { type Spans, union } from '../../cluster/spans.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

export const SITES = ['hq', 'paris', 'rome'] as const;
export type Site = (typeof SITES)[number];

const LANS = { hq: '10.91.1', paris: '10.91.3', rome: '10.91.5' } as const;
const lanOf = (site: Site): string => `${LANS[site]}.0/24`;
export const publicNetwork = (third: number): string => `198.18.${third}.0/24`;
/** Rome always has it. A hub sends the traffic of other sites unencrypted only to such a public network. */
export const SERVERS = publicNetwork(60);
export const networksOf = (site: Site): string[] => [lanOf(site), ...(site === 'rome' ? [SERVERS] : [])];
/** Ten probes a second go to each address, so a pause of this length is a failure. */
const MIN_PAUSE_MS = 1_000;

const ECHO = `
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.bind((sys.argv[1], 7000))
listener = socket.create_server((sys.argv[1], 7001))
while True: s.sendto(*s.recvfrom(99))`;
const PROBES = `
import socket, sys, threading, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.bind(('', 0))
def listen():
    while True: source = s.recvfrom(99)[1][0]; print(int(time.time() * 1000), source, flush=True)
threading.Thread(target=listen).start()
while True:
    for address in sys.argv[1:]: s.sendto(b'probe', (address, 7000))
    time.sleep(0.1)`;
/** A bypass between sites takes only new connections and new pings, because a datagram may be a reply to a protected client. */
const NEW_FLOWS = `
import socket, struct, sys, threading, time
def ping():
    s = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
    for id in range(1, 60000): s.sendto(struct.pack('!4H', 0x800, 0xf7ff - id, id, 0), (sys.argv[1], 0)); time.sleep(0.2)
threading.Thread(target=ping).start()
while True:
    s = socket.socket(); s.settimeout(0.5); s.connect_ex((sys.argv[1], 7000)); s.close(); time.sleep(0.3)`;
const CONNECT =
  'import socket, sys, time; s = socket.create_connection((sys.argv[1], 7001), 5); time.sleep(0.5)';
const CAPTURE = `
import socket, time
s = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x800)); s.setsockopt(1, 33, 1 << 24)
while True:
    packet = s.recv(2000)
    if packet[16:18] == bytes([198, 18]) or packet[16:19] in [bytes([10, 91, n]) for n in (1, 3, 5)]:
        print(int(time.time() * 1000), *map(socket.inet_ntoa, (packet[12:16], packet[16:20])), flush=True)`;

/** Each line begins with its time. */
const spansIn = (output: string, test: (line: string) => boolean): Spans =>
  union(
    output
      .split('\n')
      .filter(test)
      .map((line) => ({ from: Number.parseInt(line, 10), until: Number.parseInt(line, 10) + MIN_PAUSE_MS })),
  ).map(({ from, until }): Span => ({ from, until: until - MIN_PAUSE_MS + 1 }));

export async function watchSites(t: Test, program: readonly string[] = arcticCommand()) {
  const { lab, member, members } = await createCluster({
    agents: SITES,
    sites: true,
    programOf: async () => program,
  });
  t.teardown(() => lab.destroy());
  const memberOf = (site: Site) => member(SITES.indexOf(site));
  const agents = new Map(SITES.map((site) => [site, memberOf(site).agent]));
  const call = async (...request: Parameters<ReturnType<typeof callerOf>>) =>
    JSON.parse((await eventually(request.join(' '), () => callerOf(member(0))(...request), 60_000)) || '{}');
  const ids = new Map<Site, string>();
  await applied(members);
  for (const name of SITES) {
    const site = { name, networks: networksOf(name), gateway_ids: [memberOf(name).identity.peer_id] };
    ids.set(name, (await call('POST', '/v1/sites', site)).id);
  }
  // The probes witness a site's availability, which ignores direct paths. 1.11 has none.
  await call('POST', '/v1/sites/connect', process.env['AUDIT_RELEASE'] ? {} : { direct_paths: 'off' });
  await applied(members);

  const python = (host: string, script: string, ...given: string[]) =>
    lab.spawn(host, ['python3', '-Sc', script, ...given]);
  for (const site of SITES) python(lanHostOf(SITES, site), ECHO, `${LANS[site]}.2`);
  const othersOf = (site: Site) => SITES.filter((one) => one !== site);
  const probes = new Map(
    SITES.map((site) => [
      site,
      python(lanHostOf(SITES, site), PROBES, ...othersOf(site).map((one) => `${LANS[one]}.2`)),
    ]),
  );
  const capture = python('core', CAPTURE);
  const answered = (from: Site, to: Site) =>
    spansIn(probes.get(from)?.output() ?? '', (line) => line.endsWith(` ${LANS[to]}.2`));
  const run = (argv: readonly string[], check: boolean) => {
    const { dataDir, configDir } = memberOf('hq').agent;
    const own = { DATA_DIR: dataDir, CONFIG_DIR: configDir, ARCTIC_TOKEN: member(0).token };
    return lab.exec('hq', [...program, ...argv], {
      env: { ...operatorEnvironment(lab.host('hq')), ...own },
      check,
      timeout: 120_000,
    });
  };
  const arctic = (...argv: string[]) => run(argv, true);
  const start = async (site: Site) => void agents.set(site, await lab.startAgent(site, { program }));
  const backup = join(lab.directory, 'backup.tar.gz');
  const filter = (...rules: string[]) =>
    lab.exec('core', ['nft', '-f', '-'], {
      input: `table ip cut\ndelete table ip cut\ntable ip cut { chain forward { type filter hook forward priority 0; ${rules.map((rule) => `${rule};`).join(' ')} }; }\n`,
    });

  return {
    lab,
    answered,
    /** The times in which a site's LAN exchanged probes with any other. */
    connected: (site: Site) => union(...othersOf(site).map((other) => answered(site, other))),
    get: async (site: Site, path: string) => JSON.parse(await callerOf(memberOf(site))('GET', path)),
    /** The times of the packets that the provider could read, and that were for a site's LAN or for `SERVERS`. */
    leaked: () =>
      capture
        .output()
        .split('\n')
        .flatMap((line) => (/ (10\.91\.[135]|198\.18\.60)\.2$/.test(line) ? Number.parseInt(line, 10) : [])),
    /** The times in which the provider could read the probes from a site's LAN to the addresses that begin so. */
    readable: (from: Site, to: string) =>
      spansIn(capture.output(), (line) => line.includes(` ${LANS[from]}.2 ${to}`)),
    lanPrefixOf: (site: Site): string => `${LANS[site]}.`,
    /** Routes this network to the host in a branch's LAN. From now on, every other site sends probes there, until the result is called. */
    async use(branch: Site, cidr: string, withNewFlows = false) {
      const address = cidr.replace('.0/24', '.2');
      await lab.exec(lanHostOf(SITES, branch), ['ip', 'address', 'add', address, 'dev', 'eth0']);
      python(lanHostOf(SITES, branch), ECHO, address);
      await lab.exec(branch, ['ip', 'route', 'add', cidr, 'via', `${LANS[branch]}.2`]);
      const senders = othersOf(branch).flatMap((site) =>
        [PROBES, ...(withNewFlows ? [NEW_FLOWS] : [])].map((one) =>
          python(lanHostOf(SITES, site), one, address),
        ),
      );
      return () => Promise.all(senders.map((one) => one.stop()));
    },
    untilAnswered(site: Site) {
      const now = Date.now();
      const isBack = (other: Site) => (answered(other, site).at(-1)?.until ?? 0) > now;
      return eventually(`${site} answers`, async () => othersOf(site).every(isBack), 90_000);
    },
    async setNetworks(site: Site, networks: readonly string[]): Promise<void> {
      await call('PUT', `/v1/sites/${ids.get(site)}`, { networks });
    },
    applied: () => applied(members),
    /** The failure of connections lasts until one succeeds. */
    connect: (from: Site, to: Site) =>
      eventually(`${from} connects to ${to}`, () =>
        lab.exec(lanHostOf(SITES, from), ['python3', '-Sc', CONNECT, `${LANS[to]}.2`]),
      ),
    cut(site: Site) {
      const { ipv4 } = lab.host(site).address;
      return filter(`ip saddr ${ipv4} drop`, `ip daddr { ${ipv4}, ${networksOf(site)} } drop`);
    },
    mend: () => filter(),
    /** Gives the function that undoes it. */
    async loseLan(site: Site) {
      const listed = await lab.exec(site, ['ip', '-4', 'route', 'show', 'dev', 'lan0']);
      await lab.exec(site, ['ip', '-4', 'route', 'flush', 'dev', 'lan0']);
      const input = listed.stdout.replace(/^.+$/gm, 'route add $& dev lan0');
      return () => lab.exec(site, ['ip', '-batch', '-'], { input });
    },
    async closeFirewall(site: Site) {
      const chain = 'type filter hook forward priority 0; policy drop;';
      await lab.exec(site, ['nft', `table inet closed { chain forward { ${chain} }; }`]);
      return () => lab.exec(site, ['nft', 'delete table inet closed']);
    },
    /** The sites that two commands at the hub show as lost, and the critical findings of `doctor` as a workstation gets them. */
    async alarms() {
      const json = async (...argv: string[]) => JSON.parse((await run([...argv, '--json'], false)).stdout);
      const lost = (answer) =>
        (answer.sites ?? answer).flatMap(({ name, state }) => (state === 'connected' ? [] : name));
      const [status, list, { findings }] = await Promise.all([
        json('status'),
        json('sites', 'list'),
        json('doctor', '--peer', 'hq'),
      ]);
      const doctor = findings.flatMap(({ code, severity }) => (severity === 'critical' ? code : []));
      return { status: lost(status), list: lost(list), doctor };
    },
    backUp: () => arctic('backup', backup, '--yes'),
    async restore(): Promise<void> {
      await agents.get('hq')?.stop();
      await arctic('restore', backup, '--yes');
      await start('hq');
      await applied(members);
    },
    /** A power cut also empties the runtime directory. */
    async kill(site: Site, losesPower: boolean): Promise<void> {
      agents.get(site)?.kill();
      if (losesPower) rmSync(join(lab.host(site).directory, 'run'), { recursive: true, force: true });
    },
    start,
    arctic,
  };
}
