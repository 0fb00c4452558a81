/** The one-way walkthrough, and then the recipes of other pages on the cluster that it makes. A capture of the router looks for secrets. */
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createLab, ROOT } from '../../../ops/lab/lab.ts';
import { unpackDaemon, unpackPrometheus } from '../clients/programs.ts';
import { eventually } from '../scenes/cluster.ts';
import { FIRST_QUESTION, ONE_WAY, SUMMARY } from '../setup/usual-way.ts';
import { blocksOf, bootMachines, showsBlock } from './machines.ts';

t.setTimeout(1_800_000);
const LIMIT = { timeout: 400_000 };

/** Only the license has `max_services`. Its ID is public, and is in the start of each handshake. */
const CAPTURE = `
import re, socket
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
print('ready', flush=True)
while True:
    for found in re.findall(rb'(?i)sec_[\\w-]{43}|authorization: \\w+|x-arctic-recovery|max_services', s.recv(70000)):
        print(found[:20], flush=True)`;
const SERVER = `require('node:http').createServer(({ url, socket }, answer) =>
  answer.end(url === '/10MB' ? Buffer.alloc(1e7) : socket.remoteAddress)).listen(80, '::', () => console.log('ready'))`;

const programs = {
  prometheus: join(unpackPrometheus(), 'prometheus'),
  nginx: join(unpackDaemon(['nginx'], ['libpcre2-8-0']), 'usr/sbin/nginx'),
};
const lab = await createLab({ sites: true, agents: ['sydney', 'london'] });
t.teardown(() => lab.destroy());
const { run, runAsUser, start, type } = await bootMachines(lab, programs);
const capture = lab.spawn('core', ['python3', '-c', CAPTURE]);
const server = lab.spawn('server', [process.execPath, '-e', SERVER]);
await eventually('both start', async () => [capture, server].every((one) => one.output().includes('ready')));

const until = (what: string, probe: () => Promise<boolean>) =>
  eventually(what, () => probe().finally(() => sleep(500)), 180_000);
const isCarried = () =>
  until('the server sees the exit', async () => {
    const { stdout } = await run('client', 'curl -sm 5 http://10.91.3.2/ http://[fd91:3::2]/');
    return stdout === '::ffff:10.91.3.1fd91:3::1';
  });
/** What `credentials create` has printed, by the words that stand for it in the manual. */
const credentialIn = ({ stdout, stderr }: { stdout: string; stderr: string }) => ({
  input: /sec_\S+/.exec(stdout)?.[0] ?? '',
  places: {
    'cli_...': /cli_\w+/.exec(stdout)?.[0] ?? '',
    '3A:F1:...': /--fingerprint (\S+)/.exec(stderr)?.[1] ?? '',
  },
});

t.test('one-way.md', LIMIT, async (t) => {
  const page = blocksOf('one-way.md', 'Set up two hosts');
  const commands = (block: string) =>
    [...block.matchAll(/^\w+[#$] ((?:.*\\\n)*.*)/gm)].map(([, line = '']) => line);

  let block = page.take('london# ');
  const london = type('london', commands(block).join());
  t.teardown(() => london.end());
  await london.choose(FIRST_QUESTION, ONE_WAY);
  showsBlock(t, await london.sees(SUMMARY), block);
  await london.accept(SUMMARY, /^Go ahead/);
  t.equal(await london.leaves(), 0);

  block = page.take('sydney# ', { 'sec_H1kaEdKw...': /sec_[^@]+/.exec(london.screen())?.[0] ?? '' });
  const sydney = type('sydney', commands(block).join());
  t.teardown(() => sydney.end());
  showsBlock(t, await sydney.sees(SUMMARY), block);
  for (const question of [SUMMARY, /\? Network behind/]) await sydney.accept(question, /./);
  await sydney.accept(/\? Where is this host/, /gateway/);
  await sydney.answer(/\? Run a path test/);
  const asked = await sydney.sees(/\* Run a path test.*Yes/);
  showsBlock(
    t,
    asked + (await sydney.sees(/Waiting for the first client/, 180_000)),
    page.take('Ready: service'),
  );
  t.equal(london.answers() + sydney.answers(), 6);

  t.match(
    (await run('client', commands(page.take('client$ ip')).join('\n'))).stdout,
    /via 10\.91\.1\.1 .* s\n$/s,
  );
  t.equal(await sydney.leaves(), 0);
  t.match(sydney.screen(), 'first client, 10.91.1.2');
  await isCarried();
  for (const host of ['sydney', 'london']) await t.resolves(run(host, 'arctic status; arctic doctor'));
  // The other pages speak of full members.
  await run('london', 'arctic peers update sydney --role full');
  await until('sydney is full', async () =>
    /Role:? +full/.test((await run('sydney', 'arctic peers get sydney')).stdout),
  );
  await run('sydney', 'arctic peers list');
  t.strictSame(page.commands(), []);
});

t.test('audit.md', LIMIT, async (t) => {
  const page = blocksOf('audit.md');
  const { input, places } = credentialIn(await run('sydney', page.take('credentials create')));
  await run('server', page.take('arctic login', { ...places, 'hq:': 'sydney:' }), { input });
  await run('server', page.take('--all'));
  const offline = page.take('--db audit.tar.gz', {
    '10.2.0.0/16': '10.91.3.0/24',
    '10.2.0.10': '10.91.3.2',
    '2026-03-14T09:00': 'now',
    paris: 'sydney',
  });
  t.match((await run('server', offline)).stdout, 'sydney-london');
  await run('server', 'arctic audit export --all --until 2026-03-31 --file march.tar.gz');
  const { stdout } = await run('server', page.commands().join(''));
  t.match(stdout, /verif.*april\.csv/s);
  t.match((await run('server', 'cat all.jsonl')).stdout, 'service.created');
});

t.test('roles.md', LIMIT, async (t) => {
  const page = blocksOf('roles.md');
  const write = (path: string, text: string) =>
    run('sydney', `mkdir -p $(dirname ${path}); cat >${path}`, { input: text });

  const alice = credentialIn(await run('london', page.take('--name alice')));
  t.match((await run('client', page.take('arctic login', alice.places), alice)).stdout, 'sydney-london');

  await write('/etc/nginx/conf.d/arctic.conf', page.take('proxy_pass'));
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${kind};`,
  );
  await write(
    '/etc/nginx/nginx.conf',
    `daemon off; master_process off; pid nginx.pid; events {} http { access_log off; ${paths.join(' ')} include conf.d/arctic.conf; }`,
  );
  await run(
    'sydney',
    'cp /etc/arctic/api.crt /etc/nginx/arctic.crt; cp /etc/arctic/api.key /etc/nginx/arctic.key',
  );
  start('sydney', 'exec nginx -p /etc/nginx -c nginx.conf -e stderr');
  const behindProxy = () => run('london', 'arctic peers list --url https://sydney/arctic');
  await until('the proxy answers', async () => (await behindProxy()).stdout.includes('london'));

  await t.test('an administrator who is not root', LIMIT, async (t) => {
    const { stdout } = await runAsUser('london', 'cat /etc/arctic/recovery.token 2>&1 || true');
    t.match(stdout, 'Permission denied', "the account cannot read root's files");
    t.match((await runAsUser('london', page.take('sudo arctic'))).stdout, 'sydney-london');
  });

  await t.test('the renewal of the certificate', LIMIT, async (t) => {
    const served = async () => {
      const script = 'openssl s_client -connect london:8080 </dev/null | openssl x509';
      return new X509Certificate((await run('client', script)).stdout);
    };
    const old = await served();
    await run('london', page.take('-signkey'));
    await until('the agent serves it', async () => (await served()).fingerprint256 !== old.fingerprint256);
    const renewed = await served();
    t.equal(renewed.subjectAltName, old.subjectAltName);
    t.equal(Date.parse(renewed.validTo) - Date.parse(renewed.validFrom), 3_650 * 86_400_000);
    t.ok(Date.parse(renewed.validFrom) > Date.parse(old.validFrom));
    t.match((await run('london', 'arctic peers get london')).stdout, renewed.fingerprint256.slice(0, 47));
    t.match((await run('client', 'arctic status')).stdout, 'sydney-london', 'the laptop needs no new login');
    await until('a member accepts it', async () =>
      (await run('sydney', 'arctic cluster identity --peer london')).stdout.includes('clu_'),
    );
  });

  await run('london', page.take('--recovery-token-file'));
  await t.resolves(run('london', 'arctic status'), 'the new credential works');
});

t.test('api.md', LIMIT, async (t) => {
  const { input, places } = credentialIn(await run('london', 'arctic credentials create --name curl'));
  await run('client', 'ssh root@london cat /etc/arctic/api.crt >api.crt');
  const example = blocksOf('api.md').take('curl', { HOST: 'london' });
  const { stdout } = await run('client', `CLIENT_ID=${places['cli_...']} SECRET=${input}\n${example}`);
  t.match(JSON.parse(stdout).services, [{ name: 'sydney-london' }]);
});

t.test('monitoring.md', LIMIT, async (t) => {
  const page = blocksOf('monitoring.md');
  t.match((await run('london', page.take('arctic console'))).stdout, '/console');
  await run(
    'server',
    'mkdir -p /etc/prometheus; id prometheus || echo prometheus:x:987:987::/:/bin/false >>/etc/passwd',
  );
  const scraper = await run('server', page.take('arctic.crt', { '/usr/lib/arctic': ROOT }));
  const config = page.take('scrape_configs', { 'cli_...': /cli_\w+/.exec(scraper.stdout)?.[0] ?? '' });
  await run('server', 'cat >/etc/prometheus/prometheus.yml', { input: config });
  const prometheus = start(
    'server',
    'exec prometheus --config.file=/etc/prometheus/prometheus.yml --storage.tsdb.path=tsdb',
  );
  await until('both targets are up', async () => {
    const { stdout } = await run('server', 'curl -s localhost:9090/api/v1/targets');
    const targets: { health: string }[] = JSON.parse(stdout).data.activeTargets;
    return targets.filter(({ health }) => health === 'up').length === 2 || Promise.reject(new Error(stdout));
  });
  await prometheus.stop();

  await run('london', page.take('arctic-events', { 'apt install': ': ' }));
  const unit = `$(sed -n 's|^ExecStart=/usr/bin/||p' ${ROOT}/ops/systemd/arctic-events.service)`;
  const events = start('london', `exec ${unit}`);
  await until('the history is printed', async () => events.output().includes('service.created'));
  await events.stop();
  t.strictSame(page.commands(), []);
});

t.test('backup.md', LIMIT, async (t) => {
  const page = blocksOf('backup.md');
  await run('london', page.take('arctic backup'));
  await run('london', 'arctic services update sydney-london --bandwidth-limit 900; arctic cluster sync');
  await run('london', 'systemctl stop arctic; rm /opt/tillered/arctic.db*');
  // ../package/worst-day.long.test.ts follows both recipes on new machines. Here the host has only lost its log.
  page.take('arctic compose export');
  // test/cluster/fork.ts follows the recipe for a fork.
  page.take('cluster rewind');
  // ../package/image.long.test.ts restores a container.
  page.take('docker compose');
  const places = {
    'apt install': ': ',
    'first-backup.tar.gz': '/var/backups/arctic.tar.gz',
    'arctic status': '',
  };
  const person = type('london', page.take('arctic restore', places));
  t.teardown(() => person.end());
  await person.answer(/\[y\/N\]/, 'y');
  t.equal(await person.leaves(), 0, person.screen());
  await run('london', 'systemctl start arctic');
  await until('it has its later change', async () =>
    (await run('london', 'arctic services get sydney-london')).stdout.includes('900 Mbit/s'),
  );
  await isCarried();
  t.strictSame(page.commands(), []);
});

/** They look at the host and the network, never end, or depend on a fault. */
const NOT_ARCTIC =
  /^(nft list ruleset|iptables|firewall-cmd|nc|traceroute|mtr|ping|ip route replace|journalctl.*(-f|grep refused)$)/;

t.test('troubleshooting.md', { timeout: 900_000 }, async (t) => {
  const page = blocksOf('troubleshooting.md');
  const [bootstrap, add, restart] = [
    page.take('rm /opt'),
    page.take('--replace'),
    page.take('restart arctic'),
  ];
  const [{ id }] = JSON.parse((await run('sydney', 'arctic services list --json')).stdout);
  const filled = (text: string) =>
    text
      .replaceAll('AGENT_IP', '10.91.20.1')
      .replace(/(PEER|REMOTE)_IP/g, '10.91.21.1')
      .replaceAll('SERVICE_ID', id);

  const { input, places } = credentialIn(await run('sydney', 'arctic credentials create --name script'));
  await run('london', 'ssh root@sydney cat /etc/arctic/api.crt >api.crt');
  const curl = `CLIENT_ID=${places['cli_...']} SECRET=${input}\n${filled(page.take('--cacert'))}`;
  t.equal((await run('london', curl)).stdout, '{"triggered":true}');
  for (const line of page.commands().flatMap((block) => block.trim().split('\n'))) {
    if (NOT_ARCTIC.test(line)) continue;
    const { code, stderr } = await run('sydney', filled(line), { check: false });
    if (line.startsWith('arctic peers add')) t.match(stderr, 'peer already exists in cluster', line);
    else t.equal(code, 0, `${line}\n${stderr}`);
  }
  await run('sydney', restart);
  await isCarried();

  await t.test('a new bootstrap of the exit ends with carried traffic', LIMIT, async (t) => {
    const { stderr } = await run('london', bootstrap);
    t.match(
      stderr,
      /\n {2}arctic peers add 10\.91\.21\.1:8080 --replace peer_\w+\n/,
      'it names the next step',
    );
    await run('sydney', filled(add).replace('NAME', 'london'));
    await isCarried();
    await until('doctor is content', async () => (await run('london', 'arctic doctor')).code === 0);
  });

  await t.test("the owner's way for the entry: delete, add, and Enter", LIMIT, async (t) => {
    await run('sydney', bootstrap);
    await run('london', 'arctic peers delete sydney --yes');
    const person = type('london', 'arctic peers add 10.91.20.1:8080');
    t.teardown(() => person.end());
    await person.answer(/sydney-london\.\nReplace the old peer\? \[Y\/n\]/);
    t.equal(await person.leaves(), 0, person.screen());
    await isCarried();
  });

  await t.test("a script gets a note, and doctor's command mends it", LIMIT, async (t) => {
    await run('london', bootstrap);
    const { stderr } = await run('sydney', 'arctic peers add 10.91.21.1:8080');
    const command = /arctic peers replace \w+/.exec(stderr)?.[0];
    await until('doctor gives that command', async () => {
      const { stdout } = await run('sydney', 'arctic doctor --json', { check: false });
      return stdout.includes(`'${command}'`) || Promise.reject(new Error(stdout));
    });
    t.match((await run('sydney', `${command} --yes`)).stdout, /It has taken over\sservice\ssydney-london/);
    await isCarried();
  });
});

t.test(
  'no secret has crossed the router in plain, also from a command that was given http://',
  LIMIT,
  async (t) => {
    const secret = `sec_${'a'.repeat(43)}`;
    for (const flags of [`--token ${secret}`, `--recovery-token ${secret}`])
      t.match(await run('core', `arctic peers list --url london ${flags}`, { check: false }), {
        stderr: /self-signed/,
      });
    await run('sydney', 'arctic bootstrap --url http://london:8080 --license-file /etc/arctic/license.json', {
      check: false,
    });
    await run('sydney', 'curl -s -u witness:0 http://london:8080/livez');
    await until('the capture has seen the witness', async () => capture.output().includes('Basic'));
    t.strictSame([...new Set(capture.output().trim().split('\n'))], ['ready', "b'Authorization: Basic'"]);
  },
);
