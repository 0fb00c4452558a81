/** Releases find TLS by the hang-up on plain HTTP, although curl gets an answer. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { operatorEnvironment } from '../../../ops/lab/agent.ts';
import { releaseCommand, releasesToTest } from '../../../ops/lab/release.ts';
import { eventually } from '../scenes/cluster.ts';
import { createTlsSite } from '../scenes/tls-site.ts';

for (const release of releasesToTest())
  t.test(`${release} finds the TLS of today's agent`, { timeout: 1_200_000 }, async (t) => {
    const program = await releaseCommand(release);
    const { lab, license, start, arctic, certificateOf } = await createTlsSite(t);
    const [near, far] = ['entry', 'exit'].map((host) => `${lab.host(host).address.ipv4}:8080`);
    const old = (host: string, line: string, env: Record<string, string> = {}) =>
      lab.exec(host, [...program, ...line.split(' ')], {
        env: { ...operatorEnvironment(lab.host(host)), NODE_EXTRA_CA_CERTS: certificateOf('exit'), ...env },
        check: false,
        timeout: 120_000,
      });
    const configOf = (host: string) =>
      readFileSync(join(lab.host(host).directory, 'home/.config/arctic/config.yaml'), 'utf8');
    const bothActive = () =>
      eventually(
        'the released agent hears its peer over TLS',
        async () => {
          const peers: { state: string; endpoints: string[] }[] = JSON.parse(
            (await old('entry', 'peers list --json')).stdout,
          );
          return peers.some(
            ({ state, endpoints }) => state === 'active' && endpoints.includes(`https://${far}`),
          );
        },
        90_000,
      );

    await start('exit');
    const file = join(lab.directory, 'cluster.yaml');
    writeFileSync(file, `version: v1\nlicense: ${license}\npeers:\n  - { name: exit, address: '${far}' }\n`);
    t.match(await old('server', `compose apply --yes ${file}`), { code: 0 }, 'compose bootstraps it');
    t.match(configOf('server'), `https://${far}`);
    t.notMatch(configOf('server'), 'http://');
    const status = release === '1.4.0' ? 'cluster status' : 'status';
    // From 1.6.0 on, the command line has noted that the cluster speaks TLS, and tries no plain HTTP.
    const stderr = /^$/;
    t.match(await old('server', `${status} --url http://${far}`), { code: 0, stderr });

    await start('entry', { plain: true, program });
    const { dataDir, configDir } =
      lab.agents.findLast(({ host }) => host.name === 'entry') ?? (t.fail('no agent') as never);
    const joined = await old(
      'entry',
      `setup --yes --no-unit --no-service --name entry --license-file ${license} --join ${far}`,
      {
        DATA_DIR: dataDir,
        CONFIG_DIR: configDir,
      },
    );
    t.match(joined, { code: 0 }, joined.stderr);
    await bothActive();
    t.match(await old('entry', 'cluster status --peer exit'), { code: 0 }, 'it forwards requests');

    // A member that is known in plain HTTP gets a certificate.
    await start('exit', { plain: true });
    await eventually(
      'the exit announces plain HTTP',
      async () => (await old('entry', 'peers get exit --json')).stdout.includes(`http://${far}`),
      90_000,
    );
    const fingerprint = await start('exit');
    await bothActive();

    const made = JSON.parse((await old('entry', 'credentials create --json')).stdout);
    const login = `login ${far} --client-id ${made.client_id} --fingerprint ${fingerprint}`;
    t.match(await arctic('client', login, made.client_secret), { code: 0 });
    for (const line of ['config rename exit production', 'peers list'])
      t.match(await old('client', line), { code: 0 }, line);
    t.match(
      await arctic('client', 'status'),
      { code: 0 },
      'the release opens the configuration, and keeps the pin',
    );
    t.match(await arctic('client', `login ${near} --yes`), { code: 0 }, "today's login works with its agent");
  });
