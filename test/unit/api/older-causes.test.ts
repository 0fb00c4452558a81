import t from 'tap';
import { HOP_HEADER } from '../../../src/api/auth/hop.ts';
import { serialiseFor } from '../../../src/api/http/older-causes.ts';

t.test('a full member before 1.10 gets a cause that it knows from a limited member', async (t) => {
  async function causeFor(agent_version: string, role: string | undefined, headers: object) {
    const peers = [
      { id: 'branch', membership: 'member', role, agent_version: '1.10.0' },
      { id: 'hq', membership: 'member', agent_version },
    ];
    const views = { peers: { list: () => peers, get: () => peers[0] } };
    const serialise = serialiseFor({ views, identity: { peerId: 'branch' } });
    return JSON.parse(await serialise({ headers }, { serializer() {} }, { cause: 'local_network' })).cause;
  }
  const forwarded = { [HOP_HEADER]: 'signed' };
  t.equal(await causeFor('1.9.0', 'limited', forwarded), 'no_route');
  t.equal(await causeFor('1.10.0', 'limited', forwarded), 'local_network');
  t.equal(await causeFor('1.9.0', 'limited', {}), 'local_network', "the branch's own operator");
  t.equal(
    await causeFor('1.9.0', undefined, forwarded),
    'local_network',
    'the answers of a full member pass anyway',
  );
});
