/** Each way in which a service stops has a verdict. */
import t from 'tap';
import { Fold } from '../../../projections/fold.ts';
import { rejectingServices } from '../../../projections/verdict/facts.ts';
import { joinVerdicts, verdictFrom } from '../../../projections/verdict/verdict.ts';
import { servicesNow } from '../../../src/api/verdicts.ts';
import { History, peer } from '../projections/history.ts';

const [entry, exit] = [peer(1), peer(2)];
const APPLIED = { state: 'applied', reason: null } as const;

for (const [cause, { removed, isClone = false }, fates] of [
  [null, {}, ['carried', 'carried']],
  ['exit_removed', { removed: exit }, ['direct', 'refused']],
  ['entry_removed', { removed: entry }, ['direct', 'direct']],
  ['host_is_clone', { isClone: true }, ['direct', 'refused']],
] as [string | null, { removed?: typeof exit; isClone?: boolean }, string[]][])
  t.test(`${cause}`, async (t) => {
    const history = new History();
    for (const n of [1, 2]) history.member(n);
    history.license(entry, 10);
    history.service(entry, 1, entry, exit);
    history.service(entry, 2, entry, exit, { on_failure: 'reject' });
    if (removed)
      history.add(removed === exit ? entry : exit, 'peer.removed', removed, {
        peer_id: removed,
        last_seq: 9,
      });
    const views = new Fold();
    for (const event of history.events) views.apply(event);
    const nowOf = servicesNow({
      ...{ views, identity: { peerId: entry }, detours: () => new Map(), isClone: () => isClone },
      outcomes: { deviations: () => [], totals: () => [] },
      reconcilers: {
        status: () => [],
        serviceStatus: () => ({ network: APPLIED, firewall: APPLIED, tproxy: APPLIED, iptun: APPLIED }),
      },
    });
    for (const [index, service] of views.services.list().entries()) {
      const { verdict } = nowOf(service);
      const traffic = fates[index];
      t.hasStrict(verdict, { traffic, cause, status: cause === null ? 'applied' : traffic });
    }
  });

t.test('a starting agent judges by the guard that it found', async (t) => {
  const history = new History();
  for (const n of [1, 2]) history.member(n);
  history.service(entry, 1, entry, exit, { on_failure: 'reject' });
  const views = new Fold();
  for (const event of history.events) views.apply(event);
  const pending = { state: 'pending', reason: null } as const;
  const fates = (guardedAtStart: ReadonlySet<string>) =>
    views.services.list().map(
      (service) =>
        servicesNow({
          ...{ views, identity: { peerId: entry }, detours: () => new Map(), isClone: () => false },
          guardedAtStart,
          clock: { now: () => 0 } as never,
          outcomes: { deviations: () => [], totals: () => [] },
          reconcilers: {
            status: () => [],
            serviceStatus: () => ({ network: APPLIED, firewall: pending, tproxy: APPLIED, iptun: APPLIED }),
          },
        })(service).verdict.traffic,
    );
  t.strictSame([fates(new Set()), fates(rejectingServices(views))], [['direct'], ['refused']]);
});

t.test("an exit adds its failed pass to the entry's verdict, but not its view of the line", async (t) => {
  const carried = verdictFrom({ faults: [], exits: { tcp: exit, tunnel: exit, fallback: null } });
  for (const [cause, joined] of [
    ['pass_failed', { traffic: 'unknown', cause: 'pass_failed' }],
    ['exit_down', { traffic: 'carried', cause: null }],
  ] as const) {
    const fault = {
      traffic: 'unknown',
      protocols: 'all',
      cause,
      detail: null,
      on_failure: 'direct',
      since: null,
    } as const;
    t.hasStrict(joinVerdicts(carried, [verdictFrom({ faults: [fault], exits: null })]), joined, cause);
  }
});
