/** The screens about roles, invitations and the cluster lock. */
import { readFileSync, writeFileSync } from 'node:fs';
import t from 'tap';
import { SILENCE } from '../../cluster/manual.ts';
import { atDesk } from './desk.ts';

await t.test('a head office with two limited members', (t) =>
  atDesk(t, 'limited', async (desk) => {
    const { acts, call, file, laptop, peers, run, settle, show, sleep, snapshot } = desk;
    const own = await desk.addService('own', 'london', 'hq', '10.91.1.10/32');
    const till = await desk.addService('till', 'rome', 'hq', '10.91.1.11/32');
    await settle();
    for (const line of [
      'routes add --service own --priority 1 --dest-cidr 10.99.0.0/16',
      'services create --name grab --source-peer rome --target-peer london',
      'routes add --service till --priority 1 --dest-cidr 0.0.0.0/0',
      'services update till --target-peer london',
      `credentials revoke ${laptop.client_id} --yes`,
      'peers delete hq --yes',
      'which 10.91.1.10 --at now',
    ])
      await show('london', line);
    for (const line of ['which 10.91.1.10 --at now --peer london', 'peers list', 'peers invitations'])
      await show('hq', line);
    snapshot('members/limited');

    await desk.addService('onward', 'hq', 'rome', '10.91.3.0/24');
    await call('london', 'POST', `${own}/routes`, { routes: [{ priority: 100, dest_cidr: '10.91.3.0/24' }] });
    await settle();
    await show('london', 'which 10.91.3.200 --at now');
    snapshot('members/through-the-hub');

    await call('hq', 'POST', '/v1/cluster/lock', { holder: 'ann', purpose: 'a change' });
    await settle();
    await show('hq', 'services update own --name mine');
    await show('hq', 'cluster lock');
    const status = await run('hq', 'cluster status');
    // Log positions depend on the agents' timers.
    const stdout = status.stdout.replaceAll(/(?<=Log Head: +)\d+| \d+ +\d+(?= +[\da-f]{12})/g, 'N');
    desk.transcript.add('hq$ arctic cluster status', { ...status, stdout });
    for (const line of ['cluster unlock --yes', 'cluster sync']) await show('hq', line);
    snapshot('members/lock');

    writeFileSync(file('cluster.yaml'), (await run('hq', 'compose export')).stdout);
    const edit = (change) =>
      writeFileSync(file('cluster.yaml'), change(readFileSync(file('cluster.yaml'), 'utf8')));
    await show('hq', 'compose apply ./cluster.yaml --yes');
    edit((text) =>
      text.replace(/\n {2}- name: onward\n( {4}.*\n)*/, '\n').replace('priority: 100', 'priority: 200'),
    );
    await show('hq', 'compose apply ./cluster.yaml');
    await show('hq', 'compose apply ./cluster.yaml --yes');
    edit((text) =>
      text.replace('\nservices:', '\n  - { name: fourth, address: "198.18.9.2:8080" }\nservices:'),
    );
    await show('hq', 'compose apply ./cluster.yaml --yes');
    await show('hq', 'compose diff ./cluster.yaml --ignore-unreachable');
    snapshot('members/compose');

    await call('hq', 'PUT', `/v1/peers/${peers.rome}`, { role: 'full' });
    await settle();
    const heal = await acts.cut(['rome/wan0']);
    await call('rome', 'PUT', till, { name: 'taken' });
    await sleep(1_000);
    await call('hq', 'PUT', `/v1/peers/${peers.rome}`, { role: 'limited' });
    await heal();
    await sleep(SILENCE);
    for (const line of [
      'history till',
      'peers delete rome --yes',
      `events list --origin ${peers.rome} --type service.updated`,
    ])
      await show('hq', line);
    snapshot('members/refused-change');
  }),
);
