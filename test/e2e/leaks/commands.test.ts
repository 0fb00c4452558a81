/**
 * Runs every command that changes anything among connected sites, under TCP, UDP and ping of both families, and searches all lines for
 * plaintext. The commands and their flags come from the examples in the table of commands, so a new one joins by itself.
 * `LEAK_RELEASE=1.11.0` runs the search on that release, where it fails.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { GROUPS } from '../../../cli/table.ts';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { bootstrap, eventually } from '../scenes/cluster.ts';
import { connect, SITES, sendEverywhere } from './layouts.ts';
import { createSite, type Gateway, type Shape } from './site.ts';

/** A change reaches the kernel of every host within this time, and each flow sends several packets meanwhile. */
const EXPOSURE_MS = 700;

/** These lines replace the examples, which name files or hosts that the lab lacks, or would install a unit. */
const OWN_LINES = {
  setup: ['setup --unattended --no-unit'],
  'peers add': ['peers add ADDRESS'],
  'compose apply': ['compose apply FILE --prune'],
};

/** No example takes traffic away from a site, as these do. They always run. */
const NARROWINGS = ['sites update paris --networks 10.99.0.0/24', 'sites connect --hub dr --standby-hub hq'];

/** The services here are connections between sites, which refuse these. They always run. */
const REFUSED = ['routes update 1 --service web --ports 443', 'services delete web'];

/** No file undoes these, so they come last, in this order. */
const FINAL = [
  'peers replace',
  'sites close',
  'peers delete',
  'peers remove-self',
  'bootstrap',
  'credentials rotate',
];

/** Without these, the search would pass on commands that are all refused. */
const MUST_SUCCEED = ['sites delete', 'sites disconnect', 'services update', 'peers delete'];

function drawLines(seed: number) {
  const { fraction } = seededRandom(seed);
  const commands = GROUPS.flatMap((group) => group.commands).filter(({ changes }) => changes);
  const drawn = commands.map(({ name, examples }) => {
    const all = examples.map(({ line }) =>
      line.replace(/^arctic /, '').replace(/ --(dry-run|yes)| --url \S+/g, ''),
    );
    // An example must not read a file of the host that runs the test.
    const lines = OWN_LINES[name] ?? all.filter((line) => !line.includes(' /'));
    return { name, line: lines[Math.floor(fraction() * lines.length)] };
  });
  const narrowings = [...NARROWINGS, ...REFUSED].map((line) => ({
    name: line.split(' ', 2).join(' '),
    line,
  }));
  return [...drawn, ...narrowings]
    .map((one) => ({ ...one, order: FINAL.indexOf(one.name) + fraction() }))
    .sort((a, b) => a.order - b.order)
    .map(({ name, line }) => {
      // The branch that leaves by itself must not be the one that is removed.
      const isEntry = FINAL.includes(name) ? name !== 'peers delete' : fraction() < 0.5;
      const [paris, rome] = isEntry ? ['entry', 'exit'] : ['exit', 'entry'];
      const service = `${fraction() < 0.5 ? 'FROM' : 'TO'}:${paris}`;
      const names = { paris, rome, web: service, voice: service, backup: service };
      return {
        name,
        line,
        words: line.replace(/\b(paris|rome|web|voice|backup)\b(?![-.])/g, (word) => names[word]),
      };
    });
}

for (const seed of seeds('1'))
  t.test(`no command puts plaintext on a line, seed ${seed}`, { timeout: 900_000 }, async (t) => {
    const release = process.env['LEAK_RELEASE'] as Release | undefined;
    const lines = { entry: 'public', exit: 'public', hq: 'public', dr: 'public' } as const;
    const site = await createSite(
      t,
      { routes: 'destination', owner: true } as Shape,
      release && (await releaseCommand(release)),
      { lines },
      (members) => connect(members, 'full'),
    );
    sendEverywhere(site);
    const file = join(site.lab.directory, 'cluster.yaml');
    const { token } = site.members[SITES.indexOf('hq')];
    const values = { FILE: file, ADDRESS: site.agents['dr'].address };
    /** By its ends, because some commands rename a service. */
    async function readServices() {
      const { services } = JSON.parse(await site.call(SITES.indexOf('hq'), 'GET', '/v1/services'));
      const idOf = (name: string) => site.members[SITES.indexOf(name)].identity.peer_id;
      const between = (from: string, to: string) =>
        services.find((one) => one.source_peer_id === idOf(from) && one.target_peer_id === idOf(to))?.id;
      for (const name of ['entry', 'exit'])
        Object.assign(values, { [`FROM:${name}`]: between(name, 'hq'), [`TO:${name}`]: between('hq', name) });
    }
    const run = (host: string, words: string) =>
      site.arctic(
        host as Gateway,
        ...words.split(' ').map((word) => values[word] ?? word),
        ...(words.startsWith('setup') ? [] : ['--yes', '--url', site.agents[host].url, '--token', token]),
      );

    /** The last resort of the troubleshooting page. */
    async function loseDatabase() {
      await site.agents['dr'].stop();
      rmSync(join(site.agents['dr'].dataDir, 'arctic.db'));
      await site.startAgent('dr' as Gateway);
      await bootstrap(site.agents['dr'], site.issuer.issue(), 'dr');
      return { code: 0, stderr: '' };
    }

    await site.flows();
    t.match(await run('hq', 'compose export --file FILE'), { code: 0 });
    const [found, succeeded] = [{}, new Set()];
    for (const { name, line, words } of drawLines(seed)) {
      if (!FINAL.includes(name)) await readServices();
      const host = name === 'peers remove-self' ? 'entry' : 'hq';
      const { code, stderr } = await (name === 'bootstrap' ? loseDatabase() : run(host, words));
      t.comment(`${words}: ${code === 0 ? 'done' : stderr.trim().split('\n').at(-1)}`);
      if (NARROWINGS.includes(line)) t.equal(code, 0, line);
      if (REFUSED.includes(line)) t.match(stderr, /it is the connection from site/, line);
      if (code === 0) {
        succeeded.add(name);
        await sleep(EXPOSURE_MS);
        const isUndone = FINAL.includes(name) || (await run('hq', 'compose diff FILE --prune')).code === 0;
        if (!isUndone) t.match(await run('hq', 'compose apply FILE --prune'), { code: 0 }, `undo ${words}`);
      }
      const leaks = site.leaks();
      if (leaks.length > 0) found[words] = leaks;
    }
    t.strictSame(found, {});
    t.strictSame(
      MUST_SUCCEED.filter((name) => !succeeded.has(name)),
      [],
    );

    await site.agents['entry'].stop();
    await site.arctic('entry', 'agent', '--lift-guard');
    await eventually(
      'the capture sees the traffic once the guard is gone',
      async () => site.leaks().length > 0,
    );
  });
