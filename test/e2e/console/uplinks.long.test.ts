/** Dead lines and a killed agent on the map, live and in the past. The witness is the schedule of the faults. */
import t from 'tap';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { openConsole } from './browser.ts';
import { createThreeSites } from './sites-scene.ts';

const { lab, member, cut } = await createThreeSites();
t.teardown(() => lab.destroy());
const { page, url, signIn, close } = await openConsole(member(0).agent);
t.teardown(close);

const shows = (expected: RegExp, selector = '.ill-sites li') =>
  eventually(
    `${expected}`,
    async () => {
      const text = (await page.locator(selector).allTextContents()).join('\n');
      if (!expected.test(text)) throw new Error(text);
      return true;
    },
    90_000,
  );
const recorded = async (host: number, edge: 'began' | 'ended'): Promise<string[]> =>
  JSON.parse(await callerOf(member(host))('GET', `/v1/events?type=condition.${edge}`))
    .events.map(({ data }: { data: { code: string; subject: string } }) => `${data.code} ${data.subject}`)
    .filter((text: string) => text.startsWith('uplink'));
const open = async (host: number) =>
  (await recorded(host, 'began')).length - (await recorded(host, 'ended')).length;

t.test('the map names the ill site, then and later', { timeout: 600_000 }, async (t) => {
  await page.goto(url);
  await signIn(member(0).identity);
  await shows(/wan0 carrying ?wan1 carrying.*wan0 carrying ?wan1 ready/s, '.site');
  const moments: [time: string, expected: RegExp][] = [];
  /** The record follows the live state by a few seconds. */
  async function lasts(expected: RegExp, conditions: number, hosts = [0, 1, 2]): Promise<void> {
    await shows(expected);
    for (const host of hosts)
      await eventually('the record', async () => (await open(host)) === conditions, 90_000);
    moments.push([new Date().toISOString(), expected]);
  }

  await cut('head-office/wan1');
  await lasts(/^degradedhead-office: uplink wan1 is down$/, 1);
  await cut();
  await lasts(/^$/, 0);
  await cut('shop/wan0');
  await lasts(/^degradedshop: uplink wan0 is down; standby wan1 is in use$/, 2, [0, 1]);
  await cut();
  await lasts(/^$/, 0);
  await member(1).agent.kill();
  await lasts(/^downshop: unreachable \(.*\)$/, 0, [0]);
  t.strictSame((await recorded(0, 'began')).sort(), [
    'uplink-down wan0 of peer shop',
    'uplink-down wan1',
    'uplink-standby-in-use wan1 of peer shop',
  ]);

  for (const [time, expected] of moments) {
    await page.evaluate(`location.hash = '#/map?at=${time}'`);
    await t.resolves(shows(expected), `at ${time}: ${expected}`);
  }
});
