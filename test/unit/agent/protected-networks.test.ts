import t from 'tap';
import { blockingNetwork, protectedAfter } from '../../../src/desired-state/protected-networks.ts';

const NOTHING = { sites: [], left: [], routed: [], released: [], open: [] };
const [PARIS, SUMMARY] = ['10.1.0.0/24', '10.0.0.0/8'];
function after(before, configured, released = []) {
  const all = { ...NOTHING, ...configured };
  return protectedAfter(before.remembered, { ...all, exceptions: () => all }, released);
}
const from = (configured) => after({ remembered: [] }, configured);
const blocks = (state, destination, source?) =>
  blockingNetwork(state, `${destination}/32`, source && `${source}/32`)?.cidr;

t.test('a network stays blocked without any configuration, until it is released', async (t) => {
  const lost = after(from({ sites: [PARIS] }), {});
  t.strictSame(lost.former, [{ cidr: PARIS }]);
  t.equal(blocks(after(lost, {}), '10.1.0.9'), PARIS);
  t.equal(blocks(after(lost, {}, ['10.1.0.0/25']), '10.1.0.9'), PARIS, 'a part releases nothing');
  t.strictSame(after(lost, {}, [PARIS]).remembered, []);
  t.equal(blocks(after(lost, { sites: [PARIS] }, [PARIS]), '10.1.0.9'), PARIS, 'a site has it again');
});

t.test("a one-way route's network is blocked once the route is gone, for its source", async (t) => {
  const routed = from({ routed: [{ cidr: PARIS, source: '10.2.0.0/24' }] });
  t.strictSame(routed.blocked, [], 'the far end may still open direct connections');
  const gone = after(routed, {});
  t.strictSame(
    ['10.2.0.7', '10.3.0.7'].map((source) => blocks(gone, '10.1.0.9', source)),
    [PARIS, undefined],
  );
  t.strictSame(after(routed, { routed: [{ cidr: '10.1.0.0/16' }] }).former, [], 'a wider route has it');
});

t.test("a service that only ends here does not unblock its entry's network", async (t) => {
  const asExit = { routed: [{ cidr: PARIS, is_client: true }] };
  t.strictSame(after(from(asExit), asExit).blocked, [], 'this host never sent there through Arctic');
  for (const before of [{ ...asExit, sites: [PARIS] }, { routed: [...asExit.routed, { cidr: PARIS }] }]) {
    const left = after(after(from(before), asExit), asExit);
    t.equal(blocks(left, '10.1.0.9'), PARIS);
    t.strictSame(after(after(left, asExit, [PARIS]), asExit).blocked, [], 'until it is released');
  }
  t.equal(blocks(after(from(asExit), {}), '10.1.0.9'), PARIS);
});

t.test('direct ends the protection of its own network, and of no narrower one', async (t) => {
  const lost = after(from({ sites: [PARIS] }), {});
  t.equal(blocks(after(lost, { released: [SUMMARY], open: [SUMMARY] }), '10.1.0.9'), PARIS);
  t.strictSame(after(lost, { released: [PARIS], open: [PARIS] }).remembered, []);
});

t.test("a host's own network within another site's summary stays open", async (t) => {
  const state = from({ sites: [SUMMARY], open: [PARIS] });
  t.strictSame([blocks(state, '10.1.0.9'), blocks(state, '10.5.0.9')], [undefined, SUMMARY]);
});
