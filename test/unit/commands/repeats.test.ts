import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { decideRepeats, restrictionsIn } from '../../../src/commands/repeats.ts';
import { rightsIn } from '../../simulation/rights.ts';
import { starScene } from '../../simulation/star.ts';

const scene = starScene(1);
const { hq, run, setRole } = scene;
const rights = rightsIn(scene);
const [shop, office] = [scene.branch(), scene.join(scene.host(), {})];
const secret = rights.credential(hq);
const before = hq.disk();

/** The repeats of the changes that `dropped` makes, once `kept` has taken their place. */
function repeatsOf(dropped: () => void, kept = () => {}) {
  hq.revert(before);
  dropped();
  const restrictions = restrictionsIn(hq.log.events.slice(before.events.length));
  hq.revert(before);
  kept();
  return run(hq, (views, at) => ({ events: [], result: decideRepeats(views, restrictions, at) }));
}
const reach =
  (...cidrs: string[]) =>
  () =>
    void setRole(hq, shop, { role: 'limited', reach: cidrs });
const rotation = (letter: string, until: number): AnyNewEvent => ({
  type: 'credential.rotated',
  entity: secret,
  data: { secret_hash: `sha256:${letter.repeat(43)}`, previous_valid_until_ms: until },
});

t.test('a repeated reach gives nothing that either history has taken', async (t) => {
  t.same(repeatsOf(reach('10.0.0.0/8')), []);
  t.match(repeatsOf(reach('10.2.1.0/24', '10.2.2.0/24'), reach('10.2.2.128/25', '10.2.3.0/24')), [
    { data: { reach: { 0: '10.2.2.128/25', length: 1 } } },
  ]);
});

t.test('a limit applies from the same event on, unless the dropped history ended it', async (t) => {
  const last_seq = hq.views.roles().lastSeqOf(office.peerId);
  t.match(
    repeatsOf(() => rights.limit(hq, office)),
    [{ type: 'peer.limited', data: { last_seq } }],
  );
  const undone = () => {
    rights.limit(hq, office);
    setRole(hq, office, { role: 'full' });
  };
  t.same(repeatsOf(undone), []);
});

t.test('the last secret returns, and the first grace period is not prolonged', async (t) => {
  t.same(
    repeatsOf(() => void hq.append(rotation('A', 5), rotation('B', 9))),
    [rotation('B', 5)],
  );
});

t.test('nothing is repeated that is in force, or that concerns only the dropped history', async (t) => {
  const revoke = () => rights.revoke(hq, secret);
  t.equal(repeatsOf(revoke).length, 1);
  t.same(repeatsOf(revoke, revoke), []);
  t.same(
    repeatsOf(() => rights.revoke(hq, rights.credential(hq))),
    [],
  );
});
