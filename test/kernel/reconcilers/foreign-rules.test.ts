/** The log has the text of each routing rule that bears on Arctic's own. */

import t from 'tap';
import { createRuleRecord } from '../../../src/agent/rule-record.ts';
import { createHostWatch } from '../../../src/host/watch.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { peer } from '../../unit/projections/history.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { makeLab } from './lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const RULES = [
  'not from all fwmark 0xca6c lookup 51820',
  'from all lookup main suppress_prefixlength 0',
  'from 10.1.0.0/16 to 10.2.0.0/24 iif lo tos 0x10 oif lo uidrange 100-200 ipproto 6 sport 53 dport 80-90 prohibit',
  'from all goto 32766',
];

t.test('foreign rules are recorded as ip takes them', async (t) => {
  const { kernel, router } = await makeLab(t);
  let next = (_rules: readonly string[]): void => undefined;
  const host = createHostWatch({ kernel, clock: systemClock, logger: console });
  await host.start();
  t.teardown(host.stop);
  const watch = createRuleRecord({
    host,
    log: { origin: peer(1), pages: () => [] },
    record: ([{ data }]) => next(data.rules),
  });
  watch.start();
  t.teardown(watch.stop);
  const recordedAfter = (script: string, count: number) =>
    new Promise((resolve, reject) => {
      next = (rules) => rules.length === count && resolve(rules);
      router.exec('sh', '-ec', script).catch(reject);
    });

  const script = [
    'ip rule add priority 900 from 10.9.9.9 lookup 7',
    ...RULES.map((rule, at) => `ip rule add priority ${50 + at} ${rule}`),
    'ip -6 rule add priority 1000 fwmark 1/1 lookup 100',
  ];
  t.strictSame(await recordedAfter(script.join(';'), 5), [
    ...RULES.map((rule, at) => `ip rule '${50 + at}: ${rule}'`),
    "ip -6 rule '1000: from all fwmark 0x1/0x1 lookup 100'",
  ]);
  t.notMatch(await recordedAfter('ip rule del priority 50', 4), [/50:/]);
});
