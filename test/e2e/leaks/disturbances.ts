/** The troubles of a gateway. Each returns the step that ends it; the caller starts the agents again. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../scenes/cluster.ts';
import { type Gateway, type Host, ROUTES, SENDERS, SERVERS, type Site, TRAFFIC } from './site.ts';

type Undo = () => unknown;
type Disturbance = (site: Site, host: Gateway) => Promise<Undo | undefined>;

const NEIGHBOURS = { entry: ['10.91.1.2', 'fd91:1::2'], exit: ['10.91.3.2', 'fd91:3::2'] };
let tables = 0;

const shell =
  (script: (verb: 'add' | 'del', host: Gateway) => string) =>
  async (site: Site, host: Gateway): Promise<Undo> => {
    await site.sh(host, script('add', host));
    return () => site.sh(host, script('del', host));
  };

/** Each chain as `TYPE hook HOOK priority N; RULES`. */
export const firewall =
  (...chains: string[]) =>
  async ({ lab }: Site, host: Gateway): Promise<Undo> => {
    const table = `table inet foreign${++tables}`;
    await lab.exec(host, [
      'nft',
      `${table} { ${chains.map((one, at) => `chain c${at} { type ${one}; };`).join(' ')} }`,
    ]);
    return () => lab.exec(host, ['nft', `delete ${table}`]);
  };

function pause(site: Site, hosts: readonly Host[]): Undo {
  for (const host of hosts) site.traffic[host].kill('SIGSTOP');
  return () => {
    for (const host of hosts) site.traffic[host].kill('SIGCONT');
  };
}

async function kill({ agents }: Site, host: Gateway): Promise<undefined> {
  agents[host].kill();
  await agents[host].process.ended;
}

const flush = async (site: Site, host: Gateway) => void (await site.sh(host, 'conntrack -F'));

/** The other side sends first after the flush, so conntrack takes it for the opener. */
const flushWithout =
  (silent: readonly Host[]): Disturbance =>
  async (site, host) => {
    const resume = pause(site, silent);
    await sleep(100);
    await flush(site, host);
    await sleep(300);
    resume();
    return undefined;
  };

/** The host sends no last packet, and loses its programs, tables and conntrack. `argv` runs before its network is back. */
const powerCut =
  (...argv: string[]): Disturbance =>
  async (site, host) => {
    const file = join(site.agents[host].configDir, 'guard.json');
    // An exit saves a new client within 10 s: here fd91:1::2 with port 7001, and with TCP. A release saves nothing.
    const keys = host !== 'exit' ? [] : ['1b59', ...(site.shape.transparent ? ['06'] : [])];
    const isSaved = (key: string) => readFileSync(file, 'utf8').includes(`fd910001${'0'.repeat(23)}2${key}`);
    await eventually('saved', async () => !existsSync(file) || keys.every(isSaved)).catch(() => undefined);
    const reconnect = await firewall(
      'filter hook prerouting priority -500; drop',
      'filter hook output priority -500; drop',
    )(site, host);
    await site.traffic[host]?.stop(0);
    // The guard does not save the clients' ports, which it knows for 30 s only.
    if (host === 'exit') site.traffic.server.kill('SIGUSR1');
    await kill(site, host);
    await site.sh(
      host,
      'ss -Kt state connected; nft list tables | grep arctic | while read table; do nft delete $table; done',
    );
    await flush(site, host);
    await site.sh(host, `cd ${site.agents[host].dataDir}; mv peer.key key.aside; echo damaged >peer.key`);
    await site.arctic(host, ...argv);
    await site.sh(host, `cd ${site.agents[host].dataDir}; mv key.aside peer.key`);
    await reconnect();
    if (host in site.traffic) site.startTraffic(host);
    return undefined;
  };

const routes = (route: (address: string) => string) =>
  shell((verb, host) =>
    NEIGHBOURS[host]
      .map((one) => `ip route ${verb} ${route(one)}${verb === 'del' ? ' || true' : ''}`)
      .join(';'),
  );

/** Takes the gateway's LAN away, so that its traffic finds only the default route. Routes on that port go with it. */
export async function loseLan({ sh }: Site, host: Gateway, how: 'port' | 'addresses'): Promise<Undo> {
  const own = NEIGHBOURS[host].map((one) => `${one.slice(0, -1)}1/${one.includes(':') ? 64 : 24}`);
  await sh(
    host,
    how === 'port'
      ? 'echo 1 >/proc/sys/net/ipv6/conf/lan0/keep_addr_on_down; ip link set lan0 down'
      : 'ip address flush dev lan0 scope global',
  );
  const restore = own.map((one) => `ip address replace ${one} dev lan0${one.includes(':') ? ' nodad' : ''}`);
  return () => sh(host, ['ip link set lan0 up', ...restore].join(';'));
}

/** It ends before the next disturbance, which may need the port. */
const briefly =
  (how: 'port' | 'addresses'): Disturbance =>
  async (site, host) => {
    const undo = await loseLan(site, host, how);
    await sleep(600);
    await undo();
    return undefined;
  };

/** Only new flows get a helper or a translation, and they keep it. */
const onNewFlows =
  (chain: string, objects = ''): Disturbance =>
  async (site, host) => {
    const table = `table inet foreign${++tables}`;
    await site.lab.exec(host, ['nft', `${table} { ${objects} chain c { type ${chain}; }; }`]);
    await site.sh(host, 'conntrack -D -p udp --dport 7003 || true');
    return () => site.sh(host, `nft delete ${table}; conntrack -D --dst-nat || true`);
  };

/** Unencrypted packets with the addresses and ports of the running flows arrive on the uplink. A client's next packet would hide their effect. */
async function forge(site: Site, host: Gateway): Promise<undefined> {
  const { lab, sh, acrossTheLine } = site;
  const sender = acrossTheLine === 'core' ? 'core' : host === 'exit' ? 'entry' : 'exit';
  const devices = lab.host(sender).interfaces.map(({ name }) => name);
  const [mac] = /(?<=link\/ether )\S+/.exec((await sh(host, 'ip link show wan0')).stdout) ?? [];
  const flows = join(lab.directory, 'flows');
  const resume = pause(site, SENDERS);
  await sh(host, `conntrack -L >${flows}`);
  await sh(
    sender,
    `python3 -S ${TRAFFIC} forge ${mac} ${devices.filter((name) => name !== 'lan0').join(' ')} <${flows}`,
  );
  await sleep(400);
  resume();
  return undefined;
}

export const DISTURBANCES = {
  'forged packets': forge,
  flush,
  'flush, servers first': flushWithout(SENDERS),
  'flush, clients first': flushWithout(SERVERS),
  async expiry(site, host) {
    const timeouts = (seconds: number) =>
      site.sh(
        host,
        `cd /proc/sys/net/netfilter; for one in udp_timeout udp_timeout_stream generic_timeout tcp_timeout_established; do echo ${seconds} >nf_conntrack_$one; done`,
      );
    await timeouts(1);
    await sleep(200);
    const [resumeSenders, resumeServers] = [pause(site, SENDERS), pause(site, SERVERS)];
    await sleep(1_400);
    await timeouts(120);
    resumeServers();
    return resumeSenders;
  },

  'host off': routes((address) => `unreachable ${address} metric 1`),
  'narrow network': routes((address) => `${address} dev lan0 mtu lock 1280 metric 2`),
  'errors that quote': firewall(
    'filter hook forward priority 0; oifname lan0 reject',
    'filter hook input priority 0; iifname "arctun*" reject',
  ),

  'port down': briefly('port'),
  'addresses lost': briefly('addresses'),

  helper: onNewFlows(
    'filter hook prerouting priority 0; udp dport 7003 ct helper set "tftp"',
    'ct helper tftp { type "tftp" protocol udp; };',
  ),
  'destination NAT': onNewFlows(
    'nat hook prerouting priority -100; ip daddr 10.91.3.1 dnat ip to 10.91.3.2; ip6 daddr fd91:3::1 dnat ip6 to fd91:3::2',
  ),

  'marks saved': firewall(
    'route hook output priority -150; ct mark set meta mark',
    'filter hook prerouting priority -150; ct mark set meta mark',
  ),
  'marks restored': firewall(
    'route hook output priority -150; meta mark 0 meta mark set ct mark',
    'filter hook prerouting priority -150; meta mark set ct mark',
    'filter hook postrouting priority 0; meta mark != 0 ct mark set meta mark',
  ),
  'connection marks replaced': firewall(
    'filter hook postrouting priority 0; ct mark set 7',
    'filter hook input priority 0; ct mark set 7',
  ),
  'packet marks replaced': firewall(
    'route hook output priority 0; meta mark set 7',
    'filter hook prerouting priority 0; meta mark set 7',
  ),
  'mark bits set': firewall(
    ...['route hook output', 'filter hook prerouting', 'filter hook input'].map(
      (hook) => `${hook} priority 0; meta mark set meta mark | 0x3fff`,
    ),
  ),
  untracked: firewall(
    'filter hook prerouting priority -300; notrack',
    'filter hook output priority -300; notrack',
  ),
  'routing rule first': shell(
    (verb) => `for family in -4 -6; do ip $family rule ${verb} priority 1 lookup main; done`,
  ),

  kill,
  stop: async (site, host) => void (await site.agents[host].stop()),
  async 'restart, clients silent'(site, host) {
    const resume = pause(site, SENDERS);
    await flush(site, host);
    await kill(site, host);
    await site.startAgent(host);
    return resume;
  },
  reboot: powerCut('agent', '--load-guard'),
  'failed start': powerCut('agent'),
  async restore(site, host) {
    await site.agents[host].stop();
    const { code, stderr } = await site.arctic(host, 'restore', site.backupOf(host), '--yes');
    if (code !== 0) throw new Error(stderr);
    const reconnect = await firewall(
      'filter hook input priority 0; iifname wan0 tcp dport 8080 drop; iifname wan0 tcp sport 8080 drop',
    )(site, host);
    await site.startAgent(host);
    return reconnect;
  },
} satisfies Record<string, Disturbance>;

/** Leads the traffic to the hub, whose own service matches it. */
export async function throughHub(site: Site): Promise<Undo> {
  const path = await site.addService(0, 2, ROUTES[site.shape.routes], {}, 2);
  await site.sh('client', 'ss -Kt');
  await sleep(1_500);
  return () => site.call(0, 'DELETE', path);
}
