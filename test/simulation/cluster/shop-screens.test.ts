/** The screens of the head office while a chain declares, admits, replaces and closes its shops. */
import { writeFileSync } from 'node:fs';
import t from 'tap';
import { askForWelcome } from '../../../src/identity/welcome.ts';
import { SILENCE } from '../../cluster/manual.ts';
import { atDesk } from './desk.ts';

const FILE = `version: v1
peers:
  - { name: hq, address: "198.18.0.2:8080" }
sites:
  - { name: hq, hub: true, networks: [10.91.1.0/24] }
  - { name: london, networks: [10.91.2.0/24] }
  - { name: shop17, networks: [10.17.0.0/24] }
  - { name: shop18, networks: [10.18.0.0/24] }
`;

t.test('the life of a chain', (t) =>
  atDesk(t, 'limited', async (desk) => {
    const { acts, call, file, json, run, settle, show, sleep, snapshot, world } = desk;
    async function shows(...lines: [number, string][]) {
      for (const [code, line] of lines) t.equal((await show('hq', line)).code, code, line);
      await settle();
    }
    for (const line of [
      'create hq --networks 10.91.1.0/24',
      'create london --networks 10.91.2.0/24',
      'connect',
    ])
      await run('hq', `sites ${line}`);
    await run('hq', 'peers delete rome --yes');
    await shows([2, 'sites create shop17'], [0, 'sites create shop17 --networks 10.17.0.0/24']);
    writeFileSync(file('cluster.yaml'), FILE);
    await shows([0, 'compose apply ./cluster.yaml --yes']);
    await shows([0, 'compose diff ./cluster.yaml'], [0, 'sites list'], [0, 'which 10.17.0.9 --peer london']);
    for (const site of ['hq', 'london'])
      t.strictSame(
        (await call(site, 'GET', '/v1/cluster/status')).conditions.filter(({ text }) =>
          /shop|10\.1[78]/.test(text),
        ),
        [],
      );

    const { token } = await json('hq', 'peers invite --uses 20 --expires 90d');
    async function wait(...hosts: number[]) {
      for (const n of hosts) {
        const report = {
          secret_hash: `sha256:${String(n).repeat(43)}`,
          name: 'debian',
          macs: [`aa:bb:cc:dd:ee:0${n}`],
          lans: ['10.17.0.0/24'],
        };
        const key = await call('hq', 'GET', '/v1/welcome');
        await call(
          'hq',
          'POST',
          '/v1/welcome',
          askForWelcome(token.split('@')[0], key, world.random, report)?.request,
        );
      }
    }
    await wait(1, 2);
    await shows(
      [0, 'status'],
      [0, 'peers waiting'],
      [2, 'peers admit debian --site shop17'],
      [1, 'peers admit 00000000 --site shop17'],
      [2, 'peers admit aa:bb:cc:dd:ee:02 --site london'],
      [0, 'peers admit AA-BB-CC-DD-EE-01 --site shop17'],
    );
    await acts.cut(['london/wan0']);
    await sleep(2 * SILENCE);
    await wait(2);
    await shows([2, 'peers admit debian --site london'], [0, 'peers admit debian --site london --yes']);
    await shows(
      [2, 'sites close hq --yes'],
      [0, 'sites close london --yes'],
      [0, 'sites close shop17 --yes'],
    );
    await shows([0, 'peers invitations'], [0, 'history']);
    const { access } = await json('hq', 'history 10.91.1.2');
    t.match(
      access,
      [{ source_peer: 'london', closed: { actor_name: String } }],
      'a closed shop has no access',
    );
    t.strictSame(
      access.filter(({ closed }) => !closed),
      [],
    );
    snapshot('sites/shops');
  }),
);
