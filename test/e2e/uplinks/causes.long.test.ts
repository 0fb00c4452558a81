/** Each way in which a line fails gets its own cause and remedy. The witness is the fault that the test has made. */
import t from 'tap';
import { findLine } from '../../../ops/lab/uplinks.ts';
import type { RealWorld } from '../cluster/cluster.ts';
import { LINE_FAULTS } from '../cluster/lines.ts';
import { eventually } from '../scenes/cluster.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { createSite, PATIENCE } from './site.ts';

t.setTimeout(1_800_000);
const LIMIT = { timeout: 900_000 };

t.test('a condition names the cause that was seen', LIMIT, async (t) => {
  const site = await createSite(t, { uplinks: { entry: TWO_WIRES } });
  const { lab } = site;
  const flows = await site.carry('auto');
  const exit = site.member(1).identity.peer_id;
  const shows = (what: string, read: () => Promise<unknown>, expected: RegExp) =>
    eventually(
      what,
      async () => {
        const text = String(await read());
        if (!expected.test(text)) throw new Error(`it shows: ${text}`);
        return true;
      },
      PATIENCE,
    ).then(() => t.pass(what));
  const warnings = async () =>
    (await site.call(0, 'GET', '/v1/cluster/status')).conditions
      .filter(({ code }: { code: string }) => code.startsWith('uplink-'))
      .map(({ code, text, remedy }: Record<string, string>) => `${code}: ${text} ${remedy}`)
      .join('\n');
  const onLine = (name: keyof typeof LINE_FAULTS) => () =>
    LINE_FAULTS[name].begin({ lab } as RealWorld, 'entry/wan1');
  const onHost = (hook: string, rule: string) => async () => {
    await lab.exec('entry', [
      'nft',
      `table inet own { chain c { type filter hook ${hook} priority 0; ${rule}; }; }`,
    ]);
    return () => lab.exec('entry', ['nft', 'delete table inet own']);
  };

  for (const [begin, expected] of [
    [onLine('let a portal take the line'), /^uplink-down: .*wan1.*portal.*SIM/],
    [onLine('let a proxy answer for a dead line'), /^uplink-down: .*wan1.*a different server/],
    [onLine('refuse the ports on the line'), /^uplink-down: .*wan1.*a firewall blocks.*Open/],
    [onLine('block UDP on the line'), /^uplink-partial: .*wan1.*UDP does not.*51840/],
    [onLine('lose one direction of the line'), /^uplink-down: .*wan1.*no replies arrive/],
    [onLine('lose the default route of the line'), /^uplink-down: .*no default route.*dhclient/],
    [onHost('output', 'oifname wan1 drop'), /^uplink-down: .*wan1.*firewall.*output rule/],
    [
      onHost('prerouting', 'iifname wan1 fib saddr . iif oif missing drop'),
      /^uplink-down: .*wan1.*reverse path/,
    ],
  ] as const) {
    const end = await begin();
    await shows(expected.source, warnings, expected);
    await end();
    await shows('it ends', warnings, /^$/);
  }
  await flows('through all of these');

  await site.member(1).agent.process.stop(30_000);
  const reasons = async () =>
    (await site.call(0, 'GET', `/v1/peers/${exit}`)).paths.map(
      (path: { reason_code?: string }) => path.reason_code,
    );
  await shows("the peer's agent", reasons, /^agent,agent$/);
  t.equal(await warnings(), '');
});

t.test('a line that loses IPv4 carries over IPv6', LIMIT, async (t) => {
  const site = await createSite(t, { uplinks: { entry: TWO_WIRES, exit: ['wire'] } });
  const flows = await site.carry('auto');
  const { name } = findLine(site.lab, 'entry/wan1').provider;
  const rule = `type filter hook forward priority 0; iifname ${name} meta nfproto ipv4 drop`;
  await site.lab.exec('core', ['nft', `table inet broken { chain c { ${rule}; }; }`]);
  await site.cut('entry/wan0');
  await flows('with IPv6 alone');
  await site.gossips();
});
