import t from 'tap';
import { createHome } from '../cli/run-cli.ts';
import { createHarness } from './harness.ts';

const agent = createHarness(t);
const { client_id, client_secret } = await agent.bootstrap();
const admin = () => agent.token(client_id, client_secret);
const link = async (token: string) => (await agent.send('POST', '/v1/console/links', { token })).body;
const signIn = ({ secret }: { secret: string }) =>
  agent.send('POST', '/v1/console/sign-ins', { body: { secret } });
async function credential(...scopes: string[]) {
  const { body } = await agent.send('POST', '/v1/credentials', { token: await admin(), body: { scopes } });
  return { id: body.client_id, token: await agent.token(body.client_id, body.client_secret) };
}

t.test("the command's link works once, and its token changes nothing", async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const base = `http://127.0.0.1:${(await agent.listening()).port}`;
  const { stdout, stderr } = await home.run(['console', '--trace', '--url', base, '--token', await admin()]);
  const [address, secret = ''] = stdout.trim().split('?secret=');
  t.equal(address, `${base}/console#/map`);
  const token = (await signIn({ secret })).body.access_token;
  t.equal((await signIn({ secret })).status, 401);
  t.equal((await agent.send('GET', '/v1/services', { token })).status, 200);
  t.equal((await agent.send('POST', '/v1/credentials', { token, body: {} })).status, 403);
  t.equal((await agent.send('GET', '/v1/events', { token })).status, 403);
  t.notMatch([stderr, ...agent.lines, JSON.stringify(agent.log.read({}))].join(), secret);
});

t.test('a link gives no scope that its credential lacks, and ends with that credential', async (t) => {
  const reader = await credential('peers.read', 'services.write');
  t.equal((await signIn(await link(reader.token))).body.scope, 'peers.read');
  const unused = await link(reader.token);
  await agent.send('DELETE', `/v1/credentials/${reader.id}`, { token: await admin() });
  t.equal((await signIn(unused)).status, 401);
  t.match((await link((await credential('services.write')).token)).error, /needs one of the scopes/);
});

t.test('a link ends after five minutes, or when sixteen newer ones wait', async (t) => {
  const token = await admin();
  const links = [];
  while (links.length < 17) links.push(await link(token));
  agent.clock.advance(299_000);
  t.strictSame([(await signIn(links[0])).status, (await signIn(links[1])).status], [401, 200]);
  agent.clock.advance(1_000);
  t.equal((await signIn(links[2])).status, 401);
});

t.test('links do not renew a token', async (t) => {
  const first = await admin();
  agent.clock.advance(3_000_000);
  const token = (await signIn(await link(first))).body.access_token;
  t.equal((await agent.send('GET', '/v1/services', { token })).status, 200);
  agent.clock.advance(661_000);
  t.equal((await agent.send('GET', '/v1/services', { token })).status, 401);
});
