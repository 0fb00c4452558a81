import t from 'tap';
import { atDesk } from './desk.ts';
import { arctic } from './operator.ts';

t.test('the timeline tells what each command did to the sites', (t) =>
  atDesk(t, 'limited', async ({ run, call, show, json, settle, snapshot, time, world }) => {
    async function change(...lines: string[]) {
      for (const line of lines) {
        t.match(await run('hq', line), { code: 0 }, line);
        await settle();
      }
    }
    const start = time();
    await change(
      'sites create hq --networks 10.91.1.0/24',
      'sites create london --networks 10.91.2.0/24',
      'sites connect',
      'sites create rome --networks 10.91.3.0/24',
    );
    const connected = time();
    await change(
      'sites update rome --add-networks 10.91.30.0/24 --reason CHG-101_a_voice_VLAN_for_the_phones_on_the_second_floor',
    );
    for (const site of ['london', 'hq']) {
      const { stdout } = await run('hq', `sites update ${site} --take-networks 10.91.30.0/24 --dry-run`);
      t.match(stdout, 'Effect on traffic');
      t.notMatch(stdout, /NOT encrypted|-> bypassed/, `${site} would take it, and nothing is bypassed`);
    }
    await change(
      'sites update london --take-networks 10.91.30.0/24 --add-local-networks 10.91.99.0/24 --yes',
    );
    t.notMatch(
      (await run('hq', 'history')).stdout,
      'plaintext',
      'a site does not lose a network that it takes',
    );
    const opening = (await run('hq', `replay --diff-with ${connected}`)).stdout.split('\n\n')[0];
    t.match(opening, /^\S+\n.* site rome: \+10.91.30.0\/24 -- .*\n.* site rome: -10.91.30.0\/24; .*$/);
    t.match((await run('hq', `history --since ${connected} --actor hq`)).stdout, opening);
    const { changes } = await call('hq', 'GET', '/v1/activity');
    t.same(
      changes.slice(2, 4).map(({ text }) => text),
      [
        'site rome created: +10.91.3.0/24, +gateway rome',
        'sites connected through hq; branches reach each other; direct paths between branches turned on',
      ],
      'status tells the same',
    );
    await change(
      'sites link london rome',
      'services update hq-london --name backbone',
      'routes add --service backbone --priority 5 --dest-cidr 10.7.0.0/24,10.8.0.0/24 --yes',
    );
    await show('hq', 'sites rename london leeds');
    await settle();
    t.match(await show('hq', 'sites rename leeds rome'), { code: 1 });
    await show('hq', 'sites rename hq main');
    await settle();
    t.same(
      (await json('rome', 'services list --all')).map(({ name }) => name).sort(),
      ['backbone', 'leeds-main', 'leeds-rome', 'main-rome', 'rome-leeds', 'rome-main'],
      'a name that the operator chose stays',
    );
    await change('peers delete rome --yes', 'sites delete rome --yes', 'sites release 10.91.3.0/24 --yes');
    await show('hq', `history --since ${start} --actor main`);
    await show('hq', `history --since ${connected} --actor main-admin --site leeds`);
    await show('hq', `history --since ${start} --actor recovery`);
    await show('hq', `history --since ${start} --actor main-admim`);
    const [piped, narrow] = await Promise.all(
      [undefined, 80].map(async (columns) => {
        const argv = ['history', '--since', start, '--until', time(), '--no-color'];
        return (await arctic(world.host('hq'), argv, columns)).stdout;
      }),
    );
    t.same(narrow.split(/\s+/), piped.split(/\s+/), 'a terminal shows every word');
    t.same(narrow.match(/^.{81,}$/gm), null, 'within its width');
    for (const digits of ['20270103', '1799000000', '0930']) {
      const { stderr } = await run('hq', `history --since ${digits}`);
      t.match(
        stderr,
        /is a position in the log\. For a time, write --since (2027-01-03|@1799000000|09:30)\./,
      );
    }
    for (const line of ['history --since', 'status --at', 'which 10.91.2.7 --at'])
      t.match((await run('hq', `${line} 99999`)).stderr, 'position 99999 does not exist yet', line);
    snapshot('traffic/site-timeline');
  }),
);
