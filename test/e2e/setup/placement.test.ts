/** The wizard in a terminal, for each placement. The server tells which address it sees: the exit's if the client is carried. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { PLACEMENTS, type Placement } from '../../../cli/setup/placement.ts';
import { createLab } from '../../../ops/lab/lab.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { dial, outcome, serve } from '../../kernel/tcp-ends.ts';
import { hostOf } from '../scenes/bare-hosts.ts';
import { eventually } from '../scenes/cluster.ts';
import { FAR, makeOneArmed, NEAR } from '../scenes/one-armed.ts';
import { joinAndRoute, placeAndTest, setUpFirst } from './usual-way.ts';

const INLINE = { network: '10.91.3.0/24', exit: '10.91.3.1', server: '10.91.3.2', client: '10.91.1.2' };

async function throughWizard(t: Test, placement: Placement, ...flags: string[]) {
  const isInline = placement === 'gateway';
  const lab = await createLab(isInline ? { sites: true } : { agents: ['entry', 'exit', 'spare'] });
  t.teardown(() => lab.destroy());
  if (!isInline) await makeOneArmed(lab);
  const at = isInline ? INLINE : { ...NEAR, ...FAR };
  const path = (host: string) => namespacePath(lab.host(host).namespace);
  const server = await serve(path('server'), '0.0.0.0', 80, (socket) =>
    socket.end(`${socket.remoteAddress}`),
  );
  t.teardown(() => void server.close());
  const [entry, exit] = [hostOf(t, lab, 'entry'), hostOf(t, lab, 'exit')];

  const person = await joinAndRoute(entry, (await setUpFirst(exit)).token, at.network, ...flags);
  const offered = /^> (.*)/m.exec(
    (await person.sees(/in the network\?\n[\s\S]*arrow keys/, 90_000)).split('in the network?')[1] ?? '',
  );
  const screen = await placeAndTest(person, placement);
  const [, step = ''] = /\n\n((?:.+\n)+)\nReady: /.exec(screen) ?? [];
  const seenAs = (host: string) => outcome(dial(path(host), at.server, 80), 10_000);
  return {
    at,
    person,
    step,
    seenAs,
    offered: offered?.[1],
    async runStep() {
      const script = step.split('\n').filter((line) => line.startsWith('  '));
      return (await lab.exec('client', ['sh', '-ec', script.join('\n')])).stdout;
    },
    /** Stops the exit, and waits until the entry reports this fate for new connections. */
    async loseExit(fate: string) {
      process.kill(Number(readFileSync(join(exit.directory, 'data', 'agent.pid'), 'utf8')), 'SIGTERM');
      await eventually(
        `the traffic is ${fate}`,
        async () => {
          const { stdout } = await lab.cli('entry', ['services', 'get', 'entry-exit', '--json'], {
            env: entry.env,
          });
          const { traffic, cause } = JSON.parse(stdout).verdict;
          return traffic === fate && cause === 'exit_down';
        },
        60_000,
      );
    },
    settlesOn: (host: string, wanted: string) =>
      eventually(`${host} gets ${wanted}`, async () => (await seenAs(host)) === wanted, 60_000),
  };
}

t.test('beside the router', { timeout: 400_000 }, async (t) => {
  const { at, person, offered, seenAs, runStep, loseExit, settlesOn } = await throughWizard(
    t,
    'beside',
    '--on-failure',
    'direct',
  );
  t.match(offered, PLACEMENTS.beside);
  t.equal(await seenAs('client'), at.client, 'before the step, the client goes directly');
  t.equal(await seenAs('entry'), at.exit);
  await person.sees(/Waiting for the first client/);
  await runStep();
  t.equal(await seenAs('client'), at.exit);
  t.equal(await person.leaves(), 0);
  t.match(person.screen().trimEnd().split('\n').at(-1), at.client, 'the last line names the first client');
  await loseExit('direct');
  await settlesOn('client', at.client);
});

t.test('as the gateway', { timeout: 400_000 }, async (t) => {
  const way = await throughWizard(t, 'gateway');
  t.match(way.offered, PLACEMENTS.gateway);
  t.match(await way.runStep(), /via [\d.]+/.exec(way.step)?.[0]);
  await way.person.sees(/Waiting for the first client/);
  way.person.press('enter');
  t.equal(await way.person.leaves(), 0);
  t.notMatch(way.person.screen(), way.at.client, 'it names no first client');
  t.equal(await way.seenAs('client'), way.at.exit);
  await way.loseExit('refused');
  await way.settlesOn('client', 'ECONNREFUSED');
});

t.test('for itself', { timeout: 400_000 }, async (t) => {
  const { at, person, step, seenAs, loseExit, settlesOn } = await throughWizard(
    t,
    'self',
    '--on-failure',
    'direct',
  );
  t.equal(await person.leaves(), 0, 'it waits for no client');
  t.notMatch(step, /^ {2}/m, 'the clients need no command');
  t.same([await seenAs('entry'), await seenAs('client')], [at.exit, at.client]);
  await loseExit('direct');
  await settlesOn('entry', NEAR.entry);
});
