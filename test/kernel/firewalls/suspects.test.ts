/** The rule that the agent names for dropped connections. */
import t from 'tap';
import { createSuspects } from '../../../src/host/firewall/suspects.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { makeLab } from '../reconcilers/lab.ts';

t.test('a suspect is certain if it stops every such connection, as a SYN proxy does', async (t) => {
  const { kernel, router } = await makeLab(t);
  const explain = createSuspects({ kernel, clock: systemClock });
  const suspectOf = (port: number) =>
    explain(
      { outcome: 'dropped', side: 'entry', isFromClient: true },
      { protocol: 'tcp', source: '10.1.0.2', destination: '172.16.1.7', port },
    );
  await router.exec(
    'nft',
    `table inet own {
      chain early { type filter hook prerouting priority raw; tcp dport 443 tcp flags syn notrack; }
      chain shield {
        type filter hook input priority 0
        tcp dport 443 ct state invalid,untracked synproxy mss 1460
        tcp dport 22 drop
        tcp dport 25 numgen random mod 2 0 drop
      }
    }`,
  );
  t.match(await suspectOf(443), { text: /rule 1 of the chain shield/, isCertain: true });
  t.match(await suspectOf(22), { text: /rule 2 of the chain shield/, isCertain: true });
  t.match(await suspectOf(25), { text: /rule 3 of the chain shield/, isCertain: false });
  t.equal(await suspectOf(80), null);
});

t.test('with apply, a forward rule is intended unless the firewall does not know the tunnels', async (t) => {
  const { kernel, router } = await makeLab(t);
  const explain = createSuspects({ kernel, clock: systemClock });
  for (const [rules, expected] of [
    ['iifname lan0 oifname != wan0 drop', true],
    ['policy drop; iifname lan1 oifname "arctun*" accept', true],
    ['policy drop; iifname lan0 oifname wan0 accept', false],
  ] as const) {
    await router.exec(
      'nft',
      `flush ruleset; table inet own { chain on { type filter hook forward priority 0; ${rules}; }; }`,
    );
    const found = await explain(
      { outcome: 'dropped', side: 'entry', isFromClient: true, applies: true },
      { protocol: 'tcp', source: '10.1.0.2', destination: '172.16.1.7', port: 22 },
    );
    t.strictSame([found?.isCertain, found?.isIntended === true], [true, expected], rules);
  }
});
