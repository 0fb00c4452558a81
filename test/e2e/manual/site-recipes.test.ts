/** recipes.md, word for word, with Debian's programs on three connected sites behind ufw. The laptop is at `home`, which has no Arctic. */
import t, { type Test } from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { requirePrograms } from '../../../ops/lab/packages.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import type { Finding } from '../../../src/health/contract.ts';
import { unpackDaemon } from '../clients/programs.ts';
import { eventually } from '../scenes/cluster.ts';
import { type Protocol, sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { blocksOf, bootMachines } from './machines.ts';

t.setTimeout(900_000);
const LIMIT = { timeout: 300_000 };

requirePrograms({ ufw: 'ufw' });
const debian = unpackDaemon(
  [
    ...['dnsmasq-base', 'openresolv', 'wireguard-go', 'wireguard-tools'],
    ...['libnginx-mod-stream', 'nginx', 'nginx-common'],
  ],
  ['libdbus-1-3', 'libnetfilter-conntrack3', 'libpcre2-8-0'],
);

const SITES = ['hq', 'paris', 'rome'];
const ROUTERS = [...SITES, 'home'];
const lab = await createLab({ sites: true, agents: ROUTERS });
t.teardown(() => lab.destroy());
await createNat(lab, ROUTERS).setLines({ paris: 'cgnat', rome: 'cgnat', home: 'cgnat' });
const { run } = await bootMachines(lab, {});
const [atHq = '', atParis = '', atRome = '', laptop = ''] = ROUTERS.map((one) => lanHostOf(ROUTERS, one));
const addressOf = (host: string) => lab.host(host).address.ipv4;
const PROVIDER_DNS = '192.0.2.53';

const page = blocksOf('recipes.md');
const PLACES = {
  '10.0.0.53': addressOf(atHq),
  '10.2.0.9': addressOf(atRome),
  '10.0.9.': '10.91.9.',
  '10.0.0.0/24': '10.91.1.0/24',
  '10.1.0.0/24': '10.91.3.0/24',
  '10.2.0.0/24': '10.91.5.0/24',
  'hq.example.com': addressOf('hq'),
  'apt install': ':',
  // The commands of Debian's units.
  'systemctl restart dnsmasq': 'dnsmasq --conf-dir=/etc/dnsmasq.d --local-service',
  'systemctl enable --now wg-quick@wg0': 'wg-quick up wg0',
  'systemctl restart nginx': 'nginx',
};

/** Stands in for apt. The files go into a /usr and a /run that only this machine sees. */
async function install(host: string): Promise<void> {
  await run(
    host,
    `mkdir /opt/usr; mount -t tmpfs own /opt/usr; mkdir /opt/usr/{upper,work}
    mount -t overlay own -o lowerdir=/usr,upperdir=/opt/usr/upper,workdir=/opt/usr/work /usr
    mount -t tmpfs own /run
    cp -r ${debian}/{usr/*,lib,sbin} /usr; cp -r ${debian}/etc/* /etc
    mkdir -p /etc/dnsmasq.d /var/{lib,log}/nginx
    ln -sf /usr/share/nginx/modules-available/mod-stream.conf /etc/nginx/modules-enabled/50-mod-stream.conf
    rm -f /etc/resolv.conf; echo nameserver ${PROVIDER_DNS} >/etc/resolv.conf`,
  );
}

/** Waits until the probe gives this value. */
async function gives(
  t: Test,
  what: string,
  wanted: string | undefined,
  probe: () => Promise<string | undefined>,
) {
  const check = async () => {
    const found = await probe();
    return found === wanted || Promise.reject(new Error(`got ${found}`));
  };
  t.ok(await eventually(what, check, 60_000), what);
}
const isSeen = (t: Test, from: string, to: string, protocol: Protocol, as: string | undefined) =>
  gives(t, `${to} sees ${protocol} from ${from} as ${as}`, as, () =>
    sourceSeen(lab, from, addressOf(to), protocol),
  );
const resolves = (t: Test, host: string, query: string, wanted: string, options = '') =>
  gives(t, `${host} resolves ${query} ${options}`, wanted, async () => {
    const { stdout } = await run(host, `RES_OPTIONS='timeout:2 ${options}' getent hosts ${query}`);
    return stdout.trim().replace(/\s+/, ' ');
  });

await Promise.all(['core', 'hq', 'paris', atHq, laptop].map(install));
await Promise.all([atHq, atParis, atRome].map((host) => startSourceEcho(lab, host)));
await run(
  'core',
  `ip address add ${PROVIDER_DNS} dev lo
  nft 'table ip provider { chain lans { type filter hook forward priority 0; ip daddr 10.91.0.0/20 drop; }; }'
  dnsmasq --no-resolv --listen-address=${PROVIDER_DNS} --local=/#/ --host-record=www.example.org,192.0.2.80`,
);
await run(
  atHq,
  'dnsmasq --no-resolv --local=/#/ --local-ttl=0 --host-record=files.corp.example,10.91.1.9 --log-queries --log-facility=/var/log/dns',
);
await run(
  'home',
  "nft 'table ip home { chain out { type nat hook postrouting priority srcnat; masquerade; }; }'",
);
for (const site of ['hq', 'paris']) await run(site, 'ufw logging off; ufw --force enable');
await run('hq', 'arctic setup --unattended --open-firewall --connect-sites');
for (const site of SITES.slice(1))
  await run(site, 'ssh hq arctic peers invite | arctic setup --unattended --open-firewall --join-file -');

const [FILES, PUBLIC] = ['10.91.1.9 files.corp.example', '192.0.2.80 www.example.org'];

t.test("the firm's DNS at a branch", LIMIT, async (t) => {
  await run('paris', page.take('dnsmasq', PLACES));
  await run(atParis, 'rm -f /etc/resolv.conf; echo nameserver 10.91.3.1 >/etc/resolv.conf');
  await resolves(t, atParis, 'files.corp.example', FILES);
  await resolves(t, atParis, 'files.corp.example', FILES, 'use-vc');
  await resolves(t, atParis, '10.91.1.9', FILES);
  await resolves(t, atParis, 'www.example.org', PUBLIC);
  const log = (await run(atHq, 'cat /var/log/dns')).stdout;
  t.strictSame(new Set(log.match(/(?<=query.* from )\S+/g)), new Set(['10.91.3.1']), 'the gateway asks');
  t.notMatch(log, 'example.org', 'other names stay on the uplink');
});

t.test('a traveling laptop', LIMIT, async (t) => {
  await run('hq', page.take('wg genkey', PLACES));
  await run(laptop, 'umask 077; ssh hq cat /etc/wireguard/alice.conf >/etc/wireguard/alice.conf');
  await run(laptop, page.take('wg-quick up alice', PLACES));
  for (const server of [atHq, atParis, atRome])
    for (const protocol of ['tcp', 'udp'] as const) await isSeen(t, laptop, server, protocol, '10.91.9.2');
  await resolves(t, laptop, 'files.corp.example', FILES);

  for (const site of ['hq', 'rome'])
    await run('hq', `arctic access deny --from 10.91.9.2/32 --to ${site} --yes`);
  await isSeen(t, laptop, atRome, 'tcp', undefined);
  for (const server of [atHq, atParis]) await isSeen(t, laptop, server, 'tcp', '10.91.9.2');
  await run(laptop, 'wg-quick down alice');
});

t.test("a branch's server is published", LIMIT, async (t) => {
  const filled = (words: string) => page.take(words, PLACES).replace(/\b(8443|443|1194)\b/g, '7000');
  await run('hq', 'cat >>/etc/nginx/nginx.conf', { input: filled('proxy_pass') });
  await run('hq', filled('ufw allow 8443'));
  for (const protocol of ['tcp', 'udp'] as const) await isSeen(t, laptop, 'hq', protocol, '10.91.1.1');
  t.strictSame(page.commands(), []);
});

t.test('doctor has no objection', LIMIT, async (t) => {
  const ofTheLab = ['clock-not-synchronised', 'host-disk-low', 'no-backup'];
  for (const site of SITES)
    await gives(t, site, '', async () => {
      const { stdout } = await run(site, 'arctic doctor --json', { check: false });
      return (JSON.parse(stdout).findings as Finding[])
        .filter(({ code, severity }) => severity !== 'info' && !ofTheLab.includes(code))
        .map(({ code, text }) => `${code}: ${text}`)
        .join('\n');
    });
});

t.test('a branch resolves other names while the head office is down', LIMIT, async (t) => {
  await lab.setInterface('hq', 'wan0', 'down');
  await resolves(t, atParis, 'www.example.org', PUBLIC);
});
