/** Counted traffic and another member's drift in the console. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';
import { openConsole } from './browser.ts';

const { lab, member } = await createCluster({ agents: ['sydney', 'london', 'paris'] });
t.teardown(() => lab.destroy());
const call = callerOf(member(0));
const { id } = JSON.parse(
  await call('POST', '/v1/services', {
    name: 'web',
    target_peer_id: member(1).identity.peer_id,
    on_failure: 'direct',
  }),
);
await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
const { ask, gives } = await serve(lab);
await gives('10.91.3.1', 'tcp');
const { page, url, open, signIn, close } = await openConsole(member(2).agent);
t.teardown(close);
const sees = (pattern: RegExp) =>
  eventually(
    `${pattern}`,
    async () => {
      const text = (await page.locator('main').textContent()) ?? '';
      if (!pattern.test(text)) throw new Error(text);
      return text;
    },
    60_000,
  );

t.test(
  'a third host shows the drift of the others, and each host its past',
  { timeout: 400_000 },
  async (t) => {
    await lab.exec('london', ['ip', 'route', 'add', 'unreachable', '10.91.3.2/32']);
    let isFailing = true;
    const clients = (async () => {
      while (isFailing) await sleep(300, await ask('tcp'));
    })();
    t.teardown(() => {
      isFailing = false;
      return clients;
    });
    await page.goto(url);
    await signIn(member(2).identity);
    await sees(/websydney → londonfailing/);
    await open('History');
    await sees(/Incidentlondon cannot reach the servers in its network \(ongoing\); failing: web/);
    await open('Drift');
    t.notMatch(
      await sees(/on other membersNone in the period/),
      /connections fail/,
      'a dead LAN is no drift',
    );

    const at = new Date().toISOString();
    isFailing = false;
    await open('History');
    await lab.exec('london', ['ip', 'route', 'del', 'unreachable', '10.91.3.2/32']);
    await gives('10.91.3.1', 'tcp');
    await sees(/london could not reach the servers in its network/);
    await open('Health');
    await page.evaluate(`location.hash = '#/health?at=${at}'`);
    t.match(await sees(/traffic-failed.*From .* until /), /connections fail/);
  },
);
