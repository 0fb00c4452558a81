import t from 'tap';
import { releaseEvents } from '../../../src/commands/sites/blocked.ts';
import { createOffices } from './offices.ts';

t.test('a new event type waits until every member runs this release', async (t) => {
  const { hq, branch, given, execute, log } = createOffices(t);
  const paris = branch('paris', '10.1.0.0/24');
  const runs = (entity, version) => given({ type: 'peer.updated', entity, data: { version } });
  const release = () =>
    execute((now, at) => ({ events: releaseEvents(now, ['10.9.0.0/24'], at, () => true), result: null }));
  runs(hq, 'v2.0.0');
  runs(paris, 'v1.11.0');
  t.throws(release, /needs v2\.0\.0 on every member, but paris runs v1\.11\.0\. /);
  t.strictSame(log.read({ types: ['network.released'] }), []);
  runs(paris, 'v2.0.0');
  release();
  t.equal(log.read({ types: ['network.released'] }).length, 1);
});
