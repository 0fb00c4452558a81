/** Every configuration file of the manual loads in the program that it is written for. */
import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { ROOT } from '../../../ops/lab/lab.ts';
import { IN_NEW_NETWORK } from '../../../ops/lab/sysctl-baseline.ts';
import { unpackDaemon, unpackPrometheus } from '../clients/programs.ts';

t.setTimeout(900_000);

const debian = unpackDaemon(
  [
    'bird2',
    'cloud-init',
    'docker-compose',
    'keepalived',
    'libnginx-mod-stream',
    'logrotate',
    'nginx',
    'rsyslog',
    'rsyslog-relp',
  ],
  [
    ...[
      'libestr0',
      'libfastjson4',
      'libglib2.0-bin',
      'libnftnl11',
      'libnl-genl-3-200',
      'libpcre2-8-0',
      'libpopt0',
      'libreadline8',
      'librelp0',
      'libsnmp-dev',
      'libssh-gcrypt-4',
    ],
    ...[
      'configobj',
      'distro',
      'distutils',
      'docker',
      'dockerpty',
      'docopt',
      'dotenv',
      'jinja2',
      'jsonpatch',
      'jsonschema',
      'netifaces',
      'oauthlib',
      'requests',
      'serial',
      'texttable',
      'yaml',
    ].map((name) => `python3-${name}`),
  ],
);
const directory = t.testdir({ 'license.json': readFileSync(join(ROOT, 'fixtures/licenses/valid.json')) });
const [certificate, key] = ['arctic.crt', 'arctic.key'].map((name) => join(directory, name));
execFileSync(
  'openssl',
  ['req', '-x509', '-newkey', 'ed25519', '-nodes', '-subj', '/CN=hq', '-out', certificate, '-keyout', key],
  { stdio: 'ignore' },
);

const python = `PYTHONPATH=${debian}/usr/lib/python3/dist-packages /usr/bin/python3 -B ${debian}/usr/bin`;
/** An excerpt of cluster.yaml gets the peers that it names, and may continue the list of sites. */
const CLUSTER = `version: v1
peers: [{ name: hq, address: 192.0.2.1:8080 }, { name: rome, address: 192.0.2.2:8080 }]
sites:
  - { name: hq, hub: true, networks: [10.0.0.0/24] }
  - { name: rome, networks: [10.2.0.0/24] }
`;

/** For each language of a block: the whole file, and a script that loads it from `$1`. */
const LOADERS = {
  bird: (text) => [
    readFileSync(join(debian, 'usr/share/bird2/bird.conf')) + text,
    `${debian}/usr/sbin/bird -p -c $1`,
  ],
  // It ends its process group, also after a good file, so its complaints count.
  keepalived: (text) => [
    text,
    `ip link add eth0 type veth; ! setsid -w ${debian}/usr/sbin/keepalived --config-test -f $1 2>&1 | grep .`,
  ],
  logrotate: (text) => [text, `! ${debian}/usr/sbin/logrotate -d -s /dev/null $1 2>&1 | grep error`],
  nft: (text) => [
    text.startsWith('table') ? text : `table inet own { chain own {\n${text}}\n}\n`,
    'nft -f $1',
  ],
  nginx: (text) => [
    `load_module ${debian}/usr/lib/nginx/modules/ngx_stream_module.so; pid nginx.pid; events {}\n${
      text.startsWith('stream')
        ? text
        : `http { access_log off; ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`).join(' ')}\n${text.replaceAll('/etc/nginx', directory)} }`
    }`,
    `${debian}/usr/sbin/nginx -t -e stderr -p ${directory} -c $1`,
  ],
  // Debian's rsyslog.conf sets the directory.
  rsyslog: (text) => [
    `$WorkDirectory ${directory}\n${text}`,
    `${debian}/usr/sbin/rsyslogd -N1 -M $(echo ${debian}/usr/lib/*/rsyslog) -f $1`,
  ],
  yaml(text) {
    if (text.startsWith('#cloud-config')) return [text, `${python}/cloud-init schema --config-file $1`];
    if (text.includes('image:')) return [text, `${python}/docker-compose -f $1 config`];
    if (text.includes('scrape_configs'))
      return [text, `${unpackPrometheus()}/promtool check config --syntax-only $1`];
    return [
      text.startsWith('version') ? text : CLUSTER + text,
      `${arcticCommand().join(' ')} compose validate $1`,
    ];
  },
};
/** Commands, and the program's own output. */
const NO_FILES = ['', 'sh', 'ts', 'json', 'jsonl', 'csv'];

function load(language, text) {
  const [content, script] = LOADERS[language](text);
  const file = join(directory, `file.${language}`);
  writeFileSync(file, content, { mode: 0o644 });
  return spawnSync(IN_NEW_NETWORK[0], [...IN_NEW_NETWORK.slice(1), 'sh', '-ec', script, 'sh', file], {
    cwd: directory,
    encoding: 'utf8',
  });
}

const blocks = readdirSync(join(ROOT, 'ops/docs'))
  .filter((page) => page.endsWith('.md'))
  .flatMap((page) =>
    [...readFileSync(join(ROOT, 'ops/docs', page), 'utf8').matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(
      ([, language, text]) => ({ page, language, text }),
    ),
  );

t.test('every file names its language', async (t) => {
  const unnamed = blocks.filter(
    ({ language, text }) => language === '' && /^# \/etc\/|^(?!map ).*\{$|\}$/m.test(text),
  );
  t.strictSame(
    unnamed.filter(({ page }) => page !== 'rules.md'),
    [],
  );
});

for (const { page, language, text } of blocks.filter(({ language }) => !NO_FILES.includes(language)))
  t.test(`${page}: ${text.split('\n')[0].replace(/ \{$/, '')}`, { timeout: 300_000 }, async (t) => {
    const { status, stdout, stderr } = load(language, text);
    t.equal(status, 0, 'it loads', { stdout, stderr });
    t.not(load(language, `${text}nonsense } {\n`).status, 0, 'and a damaged copy does not');
  });
