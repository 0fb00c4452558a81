/** Debian's own programs across two sites whose provider routes neither LAN. Each judges by the address that it sees. */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { unpackDaemon } from '../clients/programs.ts';
import { createSites, within } from '../topologies/site.ts';

const debian = unpackDaemon(
  [
    'sip-tester',
    'freeradius',
    'freeradius-common',
    'freeradius-utils',
    'libfreeradius3',
    'vsftpd',
    'tftpd-hpa',
    'dnsmasq-base',
    'busybox',
  ],
  [
    'curl',
    'libgsl-dev',
    'libpcap0.8',
    'libsctp1',
    'libtalloc2',
    'libwrap0',
    'libnetfilter-conntrack3',
    'libidn2-0',
    'libnettle8',
  ],
);

/** Answers the first datagram after the given seconds. */
const SLOW_SERVER = `
import socket, sys, time
s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 7100)); print('ready', flush=True)
peer = s.recvfrom(99)[1]; time.sleep(int(sys.argv[1])); s.sendto(peer[0].encode(), peer)`;
const PATIENT_CLIENT = `
import socket, sys
s = socket.socket(type=socket.SOCK_DGRAM); s.settimeout(330); s.sendto(b'x', (sys.argv[1], 7100)); print(s.recv(99).decode())`;

t.test('two sites that are connected both ways', { timeout: 900_000 }, async (t) => {
  const s = await createSites(t, { shop: 'public', hq: 'public', depot: 'public' });
  const { lab } = s;
  const [shop, hq, depot] = s.names.map(s.lanOf);
  const files = join(lab.directory, 'files');
  mkdirSync(files);
  chmodSync(files, 0o755);
  const file = (name: string, text: string): string => {
    writeFileSync(join(files, name), text, { mode: 0o644 });
    return join(files, name);
  };
  const env = { LD_LIBRARY_PATH: `${debian}/usr/lib/freeradius`, PATH: `${process.env['PATH']}` };
  const listens = (host: string, port: number) =>
    within(
      `port ${port} of ${host} listens`,
      async () => (await lab.exec(host, ['ss', '-Htuln', `sport = :${port}`])).stdout !== '',
    );
  await lab.exec('core', [
    'nft',
    `table inet provider { chain lans { type filter hook forward priority -10; ip daddr { ${[shop, hq, depot].map(({ network }) => network)} } drop; }; }`,
  ]);
  const voice = await s.addService('shop', 'hq', {
    keep_source: true,
    on_failure: 'reject',
    transport_type: 'auto',
  });
  await s.call('shop', 'POST', `${voice}/reverse`);
  await s.addService('depot', 'hq');
  for (const protocol of ['tcp', 'udp'] as const) {
    await within('hq sees the shop', async () => (await s.send('shop', 'hq', protocol)) === shop.address);
    await within('the shop sees hq', async () => (await s.send('hq', 'shop', protocol)) === hq.address);
    await s.carries('depot', 'hq', protocol);
  }
  const slow = lab.spawn(hq.host, ['python3', '-Sc', SLOW_SERVER, '290']);
  await within('the slow server starts', async () => slow.output().includes('ready'));
  const patient = lab.spawn(depot.host, ['python3', '-Sc', PATIENT_CLIENT, hq.address]);
  const content = 'firmware\n'.repeat(20_000);
  file('firmware', content);

  await t.test('RADIUS knows two clients by their addresses', async (t) => {
    await lab.exec(shop.host, ['ip', 'address', 'add', '10.91.1.3/24', 'dev', 'eth0']);
    const secrets = { [shop.address]: 'first-secret', '10.91.1.3': 'second-secret' };
    const clients = Object.entries(secrets).map(
      ([ip, secret]) => `client ${ip} {\nipaddr = ${ip}\nsecret = ${secret}\n}`,
    );
    file(
      'radiusd.conf',
      `libdir = ${debian}/usr/lib/freeradius\nmodules {\n}\n${clients.join('\n')}\nserver default {\nlisten {\ntype = auth\nipaddr = *\nport = 1812\n}\nauthorize {\nupdate control {\nAuth-Type := Accept\n}\n}\n}\n`,
    );
    const dictionary = ['-D', `${debian}/usr/share/freeradius`, '-d', files];
    const server = lab.spawn(hq.host, [`${debian}/usr/sbin/freeradius`, '-X', ...dictionary], env);
    await listens(hq.host, 1812).catch(() => t.fail(server.output()));
    for (const [ip, secret] of Object.entries(secrets)) {
      const request = file(
        'request',
        `User-Name = "till"\nUser-Password = "x"\nPacket-Src-IP-Address = ${ip}\n`,
      );
      const argv = [`${debian}/usr/bin/radclient`, ...dictionary, '-f', request, hq.address, 'auth', secret];
      t.match((await lab.exec(shop.host, argv, { env, check: false })).stdout, 'Received Access-Accept', ip);
    }
  });

  await t.test('active FTP', async (t) => {
    const config = `listen=YES\nanonymous_enable=YES\nanon_root=/mnt\nftp_username=daemon\nconnect_from_port_20=YES\nseccomp_sandbox=NO\nsecure_chroot_dir=${files}\nisolate_network=NO\n`;
    // Its unprivileged user cannot enter the lab's directory.
    const start = `mount --bind ${files} /mnt && exec ${debian}/usr/sbin/vsftpd ${file('vsftpd.conf', config)}`;
    lab.spawn(hq.host, ['unshare', '--mount', 'sh', '-c', start]);
    await listens(hq.host, 21);
    const { stdout } = await lab.exec(shop.host, [
      'curl',
      '-sS',
      '--ftp-port',
      '-',
      `ftp://${hq.address}/firmware`,
    ]);
    t.ok(stdout === content);
  });

  await t.test('TFTP, whose server answers from another port', async (t) => {
    lab.spawn(hq.host, [`${debian}/usr/sbin/in.tftpd`, '--foreground', '--ipv4', '--secure', files]);
    await listens(hq.host, 69);
    t.ok((await lab.exec(shop.host, ['curl', '-sS', `tftp://${hq.address}/firmware`])).stdout === content);
  });

  await t.test("a DHCP relay on the entry gets a lease from the far site's server", async (t) => {
    const dnsmasq = [`${debian}/usr/sbin/dnsmasq`, '--no-daemon', '--conf-file=/dev/null', '--port=0'];
    const leases = file('leases', '');
    lab.spawn(hq.host, [
      ...dnsmasq,
      '--no-ping',
      `--dhcp-leasefile=${leases}`,
      '--dhcp-range=10.91.1.100,10.91.1.110,255.255.255.0',
    ]);
    lab.spawn('shop', [...dnsmasq, `--dhcp-relay=${shop.gateway},${hq.address}`]);
    await Promise.all([listens(hq.host, 67), listens('shop', 67)]);
    const script = '$(find "$0" -type f -name busybox -perm -100) udhcpc -nqf -i eth0 -s /bin/true';
    t.match(
      (await lab.exec(shop.host, ['sh', '-c', script, debian], { check: false })).stderr,
      /lease of 10\.91\.1\.1\d\d obtained/,
    );
    t.match(readFileSync(leases, 'utf8'), '10.91.1.1');
  });

  await t.test('a phone rings after two quiet minutes', async (t) => {
    const sipp = (address: string, ...argv: string[]) => [
      `${debian}/usr/bin/sipp`,
      '-nostdin',
      '-i',
      address,
      '-p',
      '5060',
      '-m',
      '1',
      ...argv,
    ];
    for (const [caller, callee, quietMs] of [
      [shop, hq, 0],
      [hq, shop, 125_000],
    ] as const) {
      await sleep(quietMs);
      const answering = lab.spawn(callee.host, sipp(callee.address, '-sn', 'uas'));
      await listens(callee.host, 5060);
      // Without retransmissions, so the first datagram has to arrive.
      const call = await lab.exec(
        caller.host,
        sipp(caller.address, '-sn', 'uac', '-nr', '-recv_timeout', '10s', callee.address),
        { check: false },
      );
      t.equal(call.code, 0, `${caller.address} calls: ${call.stderr}`);
      await answering.ended;
    }
  });

  await t.test('without keep_source, an answer still arrives after nearly five minutes', async (t) => {
    await patient.ended;
    t.equal(patient.output().trim(), hq.gateway);
  });
});
