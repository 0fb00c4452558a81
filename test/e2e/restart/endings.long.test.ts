/** The gap without a handover: connections are reset, and no table stays. Also new connections in the gap. */
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { eventually } from '../scenes/cluster.ts';
import { createSite } from './site.ts';

const SERVICES = [{ hosts: [2], settings: { requires_interface: true, fully_transparent: true } }];
const DIAL = `
import errno, socket, sys
try: socket.create_connection((sys.argv[1], int(sys.argv[2]))); print('connected')
except OSError as error: print(errno.errorcode[error.errno])`;
const LISTEN = `
import signal, socket
listener = socket.create_server(('::', 7001), family=socket.AF_INET6)
print('ready', flush=True)
signal.pause()`;

type Site = Awaited<ReturnType<typeof createSite>>;
const successorWith = (env: Readonly<Record<string, string>>) => async (site: Site, host: string) => {
  await site.agentOf(host).stop();
  await site.lab.startAgent(host, { descriptorStore: true, env, wait: false });
};

const ENDINGS: Readonly<Record<string, (site: Site, host: string) => Promise<unknown>>> = {
  'a stop': (site, host) =>
    site
      .agentOf(host)
      .stop()
      .then(() => site.lab.dropDescriptorStore(host)),
  'a stop without a store': (site, host) => site.lab.dropDescriptorStore(host).then(site.agentOf(host).stop),
  'a crash of a successor': (site, host) => site.restart([host]).then(() => site.agentOf(host).kill()),
  'a successor with a bad setting': successorWith({ LOG_LEVEL: 'loud' }),
  'a successor that cannot bind its API': successorWith({ API_BIND: '192.0.2.1' }),
  'a successor that only observes': successorWith({ OBSERVE_ONLY: '1' }),
};

for (const host of ['entry', 'exit'])
  for (const [ending, act] of Object.entries(ENDINGS))
    t.test(`${ending}, at the ${host}`, { timeout: 300_000 }, async (t) => {
      const site = await createSite(t, SERVICES);
      await act(site, host);
      await site.allAreReset(t, 'at both ends');
      await eventually('the tables go', async () => (await site.tables(host)).length === 0);
    });

t.test(
  'without the owner flag, a successor or a cleanup removes the table',
  { timeout: 300_000 },
  async (t) => {
    const site = await createSite(t, SERVICES, { env: { FIREWALL_OWNER: '0' } });
    await site.restart(['entry', 'exit']);
    t.same([...site.ends(), ...site.strayPackets()], []);

    const agent = site.agentOf('entry');
    await agent.stop();
    await site.lab.dropDescriptorStore('entry');
    await site.allAreReset(t, 'after a stop');
    const direct = await site.lab.exec('client', ['python3', '-Sc', DIAL, '10.91.3.2', '7000']);
    t.equal(direct.stdout, 'connected\n', 'new connections go directly');
    const directories = [`DATA_DIR=${agent.dataDir}`, `CONFIG_DIR=${agent.configDir}`];
    await site.lab.exec('entry', ['env', ...directories, ...arcticCommand(), 'agent', '--cleanup']);
    t.same(await site.tables('entry'), []);
  },
);

t.test('new connections in the gap follow on_failure', { timeout: 300_000 }, async (t) => {
  const { lab } = await createSite(t, [
    { hosts: [2], settings: {} },
    { hosts: [3], settings: { on_failure: 'reject' } },
  ]);
  await lab.exec('server', [
    'nft',
    'table inet silent { chain in { type filter hook input priority 0; tcp dport 7001 drop; }; }',
  ]);
  const listener = lab.spawn('entry', ['python3', '-Sc', LISTEN]);
  await eventually('the entry listens', async () => listener.output() !== '');
  const opening = lab.spawn('entry', ['python3', '-Sc', DIAL, 'fd91:3::2', '7001']);
  const sockets = async (host: string) =>
    (await lab.exec(host, ['ss', '-Htin', 'state', 'syn-sent', 'dport = 7001'])).stdout;
  await eventually('the exit dials', async () => (await sockets('exit')) !== '');

  await lab.restartAgent('entry', async () => {
    for (const host of ['client', 'entry']) {
      const dial = async (address: string) =>
        (await lab.exec(host, ['python3', '-Sc', DIAL, address, '7000'])).stdout.trim();
      t.same([await dial('10.91.3.2'), await dial('10.91.3.3')], ['connected', 'ECONNREFUSED'], host);
    }
    const backoff = async () => (await sockets('entry')).match(/ rto:\d+|segs_out:\d+/g)?.join();
    const before = await backoff();
    await eventually(
      'the SYN is repeated',
      async () => !opening.running || (await backoff()) !== before,
      60_000,
    );
    t.equal(opening.output(), '', "a captured SYN does not reach the entry's own port");
  });
});
