/** The sentences about hubs, flows and path tests. The tests on real hosts assert the same facts as JSON. */
import t, { type Test } from 'tap';
import { followChain } from '../../../cli/members/which-chain.ts';
import { reachedColumn, reachedText } from '../../../cli/text/reached.ts';
import { gainOf, verdictOf } from '../../../events/line-test.ts';
import { LINE_FIGURES } from '../../../fixtures/histories/samples.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { startFakeApi } from './fake-api.ts';
import { createHome } from './run-cli.ts';

const SERVICE = `svc_${'0'.repeat(26)}`;

/** Runs the commands, and gives their screens. Lines of stderr begin with `2>`. */
async function screensOf(t: Test, url: string, lines: readonly string[]): Promise<string> {
  const home = createHome();
  t.teardown(() => home.remove());
  const env = { ARCTIC_URL: url, ARCTIC_TOKEN: 'token', NO_COLOR: '1' };
  const screens: string[] = [];
  for (const line of lines) {
    const { code, stdout, stderr } = await home.run(line.split(' '), { env });
    screens.push(`$ arctic ${line}\n${stdout}${stderr.replaceAll(/^(?=.)/gm, '2> ')}[exit code ${code}]\n`);
  }
  return screens.join('\n').replaceAll(/\b([a-z]{3,4})_[\dA-Z]{26}\b/g, '$1_ID');
}

t.test('a path test, and connections that wait', async (t) => {
  const failed = { error: 'the API port of paris: connection refused' };
  const figures = {
    ...LINE_FIGURES,
    download: { ...LINE_FIGURES.download, ordinary: failed },
    upload: { ...LINE_FIGURES.upload, ordinary: failed },
  };
  const gain = { download: gainOf(figures.download), upload: gainOf(figures.upload) };
  const result = {
    ...figures,
    service: 'web',
    entry: 'rome',
    exit: 'paris',
    gain,
    verdict: verdictOf(figures),
  };
  const flow = {
    side: 'entry',
    client: { address: '10.1.0.2', port: 40_000 },
    destination: { address: '10.2.0.2', port: 443 },
    age_ms: 9_000,
    bytes_in: 1_000,
    bytes_out: 2_000,
    limiter_waits: 0,
  };
  const flows = [
    { ...flow, state: 'waiting', waiting_ms: 3_000 },
    { ...flow, state: 'open', resumed: 1 },
  ];
  const api = await startFakeApi({
    [`POST /v1/services/${SERVICE}/test`]: {
      type: 'text/event-stream',
      text: `event: result\ndata: ${JSON.stringify(result)}\n\n`,
    },
    [`GET /v1/services/${SERVICE}/flows`]: { body: { flows } },
  });
  t.teardown(() => api.close());
  const lines = [`services test ${SERVICE} --seconds 30 --megabytes 80`, `services flows ${SERVICE}`];
  matchSnapshot(t, 'traffic/link-test-and-flows', await screensOf(t, api.url, lines));
});

t.test('the ways through a hub, and to a peer', async (t) => {
  const route = { service: 'hub-to-west', target_peer: 'west' };
  const carried = { verdict: { faults: [], exits: {} }, transport_type: 'kcp' };
  const bypassed = {
    verdict: {
      faults: [
        {
          traffic: 'direct',
          protocols: 'all',
          cause: 'exit_down',
          detail: null,
          on_failure: 'direct',
          since: null,
        },
      ],
    },
  };
  const lines: string[] = [];
  for (const [onward, hub] of [
    ...['carried', 'leads_back', 'kept', 'bypassed', 'refused', 'delivered'].map((way) => [way, 'hub']),
    ['carried', 'east'],
  ]) {
    const service = onward === 'bypassed' ? bypassed : carried;
    const client = { member: () => ({ get: async () => ({ host: hub, onward, now: { route }, service }) }) };
    const [hop] = await followChain(client, { address: '10.2.0.2' }, { host: 'east', next: { hub } });
    lines.push(`${hop.way}: ${hop.text}`);
  }
  const peers = [
    { id: 'a', name: 'hub', reached_by: 'direct' },
    { id: 'b', name: 'east', reached_by: 'held' },
    { id: 'c', name: 'west', reached_by: 'member', reached_through: ['a'] },
  ];
  const [column] = reachedColumn(peers);
  for (const peer of peers) lines.push(`${column.title} ${column.value(peer)}: ${reachedText(peer, peers)}`);
  matchSnapshot(t, 'traffic/ways', `${lines.join('\n')}\n`);
});
