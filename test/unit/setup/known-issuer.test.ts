import t from 'tap';
import { joinCluster } from '../../../cli/setup/carry-out.ts';
import { createInvitationSecret } from '../../../src/identity/invitation.ts';
import { systemClock, systemRandom } from '../../../src/vocabulary/clock.ts';
import { EXIT } from '../../../src/vocabulary/errors.ts';

const KEY = Buffer.alloc(32, 1);
const HUB = {
  id: 'hq',
  name: 'hq',
  address: '198.51.100.2:8080',
  public_key: KEY.toString('base64'),
  state: 'active',
};

/** Joins on a host that knows the head office. Gives the requests that change something. */
async function join(address: string, fault: string | null = null, key = KEY): Promise<string[]> {
  const sent: string[] = [];
  const send = (path: string, { body }) => sent.push(`${path} ${body.address}`);
  const client = {
    list: async () => [HUB],
    get: async () => ({ peers: [HUB] }),
    post: async (path, given) => send(path, given) && (path.endsWith('/hint') ? { peer: HUB, fault } : HUB),
  };
  const work = { context: { clock: systemClock, terminal: { status() {} } }, did() {} };
  await joinCluster(work, client, { address, secret: createInvitationSecret(key, systemRandom) });
  return sent;
}

t.test('an invitation from a known member gives its address, and is not presented', async (t) => {
  const moved = '198.51.100.6:8080';
  t.same(await join(moved), [`/v1/peers/hq/hint ${moved}`]);
  t.same(await join(HUB.address), []);
  t.same(await join(moved, null, Buffer.alloc(32, 2)), [`/v1/peers ${moved}`], 'another key is a new member');
  await t.rejects(join(moved, 'connection timeout'), {
    exit: EXIT.connection,
    message: /not proved its key/,
  });
});
