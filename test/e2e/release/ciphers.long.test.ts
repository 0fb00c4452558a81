/** The cipher of links and KCP between hosts with AES instructions, hosts without them, and the releases. */
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { RELEASES_BEFORE_1_7, releaseCommand, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

/** Hides AES-NI and PCLMULQDQ from OpenSSL. Such a processor has no AEGIS-128L either. */
const WITHOUT_AES = { OPENSSL_ia32cap: '~0x200000200000000', TUNNEL_AEGIS: '0' };
/** In the order of their numbers in WELCOME. */
const CIPHERS = ['gcm', 'aegis', 'chacha'] as const;

const PAIRS: readonly (readonly [entry: string, exit: string, cipher: (typeof CIPHERS)[number]])[] = [
  ['with AES', 'with AES', 'aegis'],
  ['with AES', 'without AES', 'chacha'],
  ['without AES', 'with AES', 'chacha'],
  ['without AES', 'without AES', 'chacha'],
  ['with AES', '1.6.0', 'aegis'],
  ['1.6.0', 'with AES', 'aegis'],
  ...releasesToTest(RELEASES_BEFORE_1_7).flatMap((release) => [
    [release, 'without AES', 'gcm'] as const,
    ['without AES', release, 'gcm'] as const,
  ]),
];

/** Counts the exit's WELCOMEs by their choice. A link's data begins behind a TCP header with timestamps. */
const WATCH = `table inet watch { chain out { type filter hook output priority 0;
${CIPHERS.map(
  (cipher, at) => `tcp sport 61000 @th,256,32 0x4152433${at + 1} counter comment "tcp ${cipher}"
udp sport 61000 @th,64,32 0x1100000${at} counter comment "kcp ${cipher}"`,
).join('\n')}
}
}`;

for (const [entry, exit, cipher] of PAIRS)
  t.test(
    `entry ${entry}, exit ${exit}: ${cipher}`,
    { timeout: 1_200_000, skip: process.arch !== 'x64' },
    async (t) => {
      const kindOf = ({ name }: { name: string }): string => (name === 'entry' ? entry : exit);
      const { lab, members, member } = await createCluster({
        envOf: async (host) => (kindOf(host) === 'without AES' ? WITHOUT_AES : {}),
        async programOf(host) {
          const release = RELEASES_BEFORE_1_7.find((version) => version === kindOf(host));
          return release === undefined ? arcticCommand() : await releaseCommand(release);
        },
      });
      t.teardown(() => lab.destroy());
      const call = callerOf(member(0));
      const isCarried = await serveSourceEcho(lab);
      await lab.exec('exit', ['nft', WATCH]);
      const service = await siteOf(lab, member(0), member(1)).route([SERVER_NETWORK.ipv4]);

      for (const transport of ['tcp', 'kcp']) {
        await call('PUT', service, { transport_type: transport });
        const isInUse = async () =>
          JSON.parse(await call('GET', service)).carried_by?.transport === transport;
        await eventually(`the service uses ${transport}`, isInUse, 60_000);
        t.ok(await isCarried('tcp'), `a megabyte comes back over ${transport}`);
        const { stdout } = await lab.exec('exit', ['nft', 'list table inet watch']);
        const chosen = CIPHERS.filter((one) =>
          new RegExp(`packets [1-9].*"${transport} ${one}"`).test(stdout),
        );
        // The probes of the ports offer only AES-256-GCM.
        t.same(
          chosen.filter((one) => one !== 'gcm' || cipher === 'gcm'),
          [cipher],
          stdout,
        );
      }
      if (entry.startsWith('with') && exit.startsWith('with'))
        for (const one of members)
          t.notMatch(await callerOf(one)('GET', '/v1/peers'), /"closed_ports":\[\{/, 'the probes succeed');
      for (const { agent } of members) t.notMatch(agent.process.output(), /not a carrier/);
    },
  );
