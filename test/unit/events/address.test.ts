import t from 'tap';
import { normaliseUrl } from '../../../cli/client/target.ts';
import { parseJoin } from '../../../cli/parse/invitation.ts';
import { decideInvitePeer, decideUpdatePeer } from '../../../src/commands/peers.ts';
import { readSettings } from '../../../src/settings.ts';
import { formatAddress, parseAddress, splitAddress } from '../../../src/vocabulary/net/address.ts';
import { createGiven } from '../commands/given.ts';

t.test('names and both address families are accepted', async (t) => {
  for (const text of [
    '10.0.0.10:1',
    '[2001:0DB8::1]:65535',
    'gw-1.example.:80',
    '1.gw:80',
    'gw_1:80',
    'db8:80',
  ]) {
    t.same(parseAddress(text), splitAddress(text));
    t.equal(formatAddress(splitAddress(text)), text);
  }
});

t.test('settings, decisions and commands refuse the same addresses', async (t) => {
  const { bootstrap, refusal, identity } = createGiven(t);
  bootstrap();
  const hosts = [
    '10.0.0.010',
    '10.0.0.300',
    '10.1',
    '0x0a000001',
    '167772161',
    '[1:2]',
    '[10.0.0.1]',
    'a..b',
  ];
  for (const address of [...hosts.map((host) => `${host}:8080`), 'gw:0', 'gw:65536']) {
    t.equal(parseJoin(address), undefined, address);
    t.throws(() => normaliseUrl(address, '--url'), /--url/);
    t.throws(() => readSettings({ ADVERTISE_ADDRESS: address }), /ADVERTISE_ADDRESS/);
    t.equal(
      refusal((now, at) => decideInvitePeer(now, { address, name: undefined }, at)).code,
      'INVALID_REQUEST',
    );
    for (const change of [{ address }, { endpoints: [`http://${address}`] }])
      t.equal(
        refusal((now, at) => decideUpdatePeer(now, identity.peerId, change, at)).code,
        'INVALID_REQUEST',
      );
  }
  t.throws(() => readSettings({ API_BIND: '10.0.0.010' }), /API_BIND/);
});

t.test('an invitation is split, and a damaged one is not taken for a host name', async (t) => {
  const secret = `sec_${'a'.repeat(43)}`;
  t.same(parseJoin(`${secret}@[fd00::1]:81`), { secret, address: '[fd00::1]:81' });
  for (const text of [secret, `${secret}@`, `${secret.slice(0, -1)}@gw:80`])
    t.equal(parseJoin(text), undefined);
  for (const pasted of [
    `  sudo arctic setup --join '${secret}@[fd00::1]:81' --name b`,
    `It works once.\n\n  arctic setup --join ${secret}@[fd00::1]:8\r\n1\n`,
    `${secret.slice(0, 20)} ${secret.slice(20)}@\\\n[fd00::1]:81`,
  ])
    t.same(parseJoin(pasted), { secret, address: '[fd00::1]:81' }, pasted);
});
