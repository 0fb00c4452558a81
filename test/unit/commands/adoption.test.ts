import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import { dataEndpointsOf } from '../../../projections/data-endpoint.ts';
import type { PeerView } from '../../../projections/views.ts';
import { decideAdoption, type Surroundings } from '../../../src/commands/adoption.ts';
import { contradicts, declaredIn } from '../../../src/commands/own-address.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';

const [OWN, NAT, OTHER] = ['10.0.0.2', '203.0.113.2', '203.0.113.9'];
const peer = (more: Partial<PeerView> = {}) =>
  ({
    id: 'peer_1',
    address: `${OWN}:8080`,
    endpoints: [`https://${OWN}:8080`],
    membership: 'member',
    ...more,
  }) as PeerView;
const ADOPTED = peer({ address: `${NAT}:8080`, inside_address: `${OWN}:8080` });

/** A host with a leading `-` is the word of a member that is silent now. */
function after(self: PeerView, hosts: readonly string[], more: Partial<Surroundings> = {}): PeerView {
  const sightings = hosts.map((host) => ({ host: host.replace('-', ''), isCurrent: !host.startsWith('-') }));
  const around = { sightings, isOwn: (host: string) => host === OWN, uplink: OWN, ...more };
  const [update, beside] = decideAdoption(self, around);
  if (update?.type !== 'peer.updated') return self;
  const { address = '', endpoints = [] } = update.data;
  return peer({
    address,
    endpoints,
    ...(beside?.type === 'peer.address_adopted' && { inside_address: beside.data.inside }),
  });
}

t.test('a proved address is adopted, and the private one is dialed first', async (t) => {
  t.match(after(peer(), [OWN, NAT]), {
    ...ADOPTED,
    endpoints: [`https://${OWN}:8080`, `https://${NAT}:8080`],
  });
  t.equal(after(ADOPTED, [OTHER, `-${NAT}`]).address, `${OTHER}:8080`, 'the NAT has another address');
  t.has(after(ADOPTED, [OWN]), { address: `${OWN}:8080`, inside_address: undefined }, 'the NAT is gone');
  t.equal(after(ADOPTED, [], { isOwn: () => false, uplink: '10.0.0.7' }).inside_address, '10.0.0.7:8080');
});

t.test('a join through the private address does not hide ADVERTISE_ADDRESS', async (t) => {
  t.match(after(peer(), [OTHER], { advertised: `${NAT}:18080` }), {
    address: `${NAT}:18080`,
    inside_address: `${OWN}:8080`,
  });
  const advertising = peer({ address: `${NAT}:8080` });
  t.match(after(advertising, [OWN, NAT], { advertised: advertising.address }), {
    inside_address: `${OWN}:8080`,
  });
  for (const [self, advertised] of [
    [peer(), `${OWN}:8080`],
    [peer(), 'site.example:8080'],
    [ADOPTED, `${NAT}:8080`],
  ] as const)
    t.equal(after(self, [OTHER], { advertised }), self, advertised);
});

t.test('the address stays', async (t) => {
  const stays = (why: string, ...given: Parameters<typeof after>) => t.equal(after(...given), given[0], why);
  stays('without a proof', peer(), [`-${NAT}`]);
  stays('for a second address of the host', peer(), [OTHER], { isOwn: () => true });
  stays('if it is a name', peer({ address: 'site.example:8080' }), [NAT]);
  stays('while one member reaches it', ADOPTED, [OTHER, NAT, OWN]);
  stays('while the member that needs it is away', ADOPTED, [OWN, `-${NAT}`]);
});

t.test('members that disagree cause one change at most', async (t) => {
  const random = seededRandom(38);
  const pick = () => [OWN, NAT, OTHER][Math.floor(3 * random.fraction())] ?? OWN;
  for (let round = 0; round < 200; round += 1) {
    const hosts = Array.from({ length: round % 5 }, () => `${random.fraction() < 0.3 ? '-' : ''}${pick()}`);
    const once = after(round % 2 === 0 ? peer() : ADOPTED, hosts);
    t.equal(after(once, hosts), once, hosts.join());
  }
});

t.test(
  "an operator's address stands until the agent announces another, or the peer is added anew",
  async (t) => {
    const event = (type: string, kind: string, data: object) => (hlc: number) =>
      ({ type, hlc: String(hlc), actor: { kind }, data }) as AnyEvent;
    const update = (kind: string, address?: string) => event('peer.updated', kind, { address });
    const written = update('client', NAT);
    for (const [why, declared, ...history] of [
      ['the last writer', NAT, update('system', OWN), written],
      ['a move', undefined, written, update('system', OWN)],
      ['the agent repeats it', NAT, written, update('system', NAT)],
      ['an upgrade', NAT, written, update('system')],
      ["a newcomer's observation", NAT, written, event('peer.admitted', 'client', { address: OWN })],
      ['added anew', undefined, written, event('peer.admitted', 'client', { address: OWN, readmits: ['e'] })],
    ] as const)
      t.equal(declaredIn(history.map((make, at) => make(at)).reverse()), declared, why);
  },
);

t.test('only a hint that cannot be the recorded address contradicts it', async (t) => {
  const hosts = [OWN, NAT, OTHER, 'hq.example'];
  const against = (recorded: string) => hosts.filter((hint) => contradicts(`${hint}:1`, `${recorded}:1`));
  t.same([OWN, NAT, 'hq.example'].map(against), [[NAT, OTHER, 'hq.example'], [OTHER], []]);
});

t.test('traffic goes to the announced ports, and follows gossip to the private address', async (t) => {
  const dataEndpointOf = (...given: Parameters<typeof dataEndpointsOf>) => dataEndpointsOf(...given)[0];
  t.same(dataEndpointOf(peer({ tunnel_port: 7 })), { host: OWN, tproxy_port: 61_000, tunnel_port: 7 });
  const forwarded = { ...ADOPTED, tproxy_port: 443, inside_tproxy_port: 62_000 };
  t.match(dataEndpointOf(forwarded, `https://${OWN}:8080`), { host: OWN, tproxy_port: 62_000 });
  t.equal(dataEndpointOf(ADOPTED, 'https://proxy.example:8080')?.host, NAT);
  const endpoints = [`https://${OWN}:8080`, 'https://[fd00::1]', 'http://proxy.example'];
  t.same(
    dataEndpointsOf({ ...forwarded, endpoints }).map((at) => `${at.host} ${at.tproxy_port}`),
    [`${NAT} 443`, `${OWN} 62000`, 'fd00::1 443', 'proxy.example 443'],
    "gossip's endpoints follow",
  );
});
