/** An invited host fetches the license, against the real API over plain HTTP. */
import t from 'tap';
import type { Exchange } from '../../../cli/client/exchange.ts';
import { welcomedLicense } from '../../../cli/setup/checks.ts';
import { meetMember } from '../../../cli/setup/member.ts';
import { hashSecret } from '../../../src/identity/secrets.ts';
import { createWelcomeDesk } from '../../../src/identity/welcome.ts';
import { newIdentity, random } from '../local-peer.ts';
import { createHarness } from './harness.ts';

const harness = createHarness(t);
const { send, log, clock } = harness;
const token = await harness.admin();
const { signature } = (await send('GET', '/v1/license', { token })).body;

async function invite(body = {}): Promise<{ id: string; secret: string }> {
  const invitation = (await send('POST', '/v1/invitations', { token, body })).body;
  return { id: invitation.id, secret: invitation.token.split('@')[0] };
}

/** Meets the member over a line that records its bytes, and may change an answer. */
async function meet(secret: string, change = (_method: string, body: object): object => body) {
  const line: string[] = [];
  const exchange: Pick<Exchange, 'send'> = {
    async send({ method, path, body }) {
      const answer = await send(method, path, body === undefined ? {} : { raw: body });
      line.push(body ?? method, answer.text);
      return { status: answer.status, contentType: '', text: JSON.stringify(change(method, answer.body)) };
    },
  };
  return { ...(await meetMember(exchange as Exchange, { address: 'member:8080', secret })), line };
}

t.test(
  'the holder gets license and root, the line shows neither, and the invitation stays valid',
  async (t) => {
    const { id, secret } = await invite();
    const head = log.head;
    const { welcome, line } = await meet(secret);
    t.match(welcome, { name: 'first', seen: '127.0.0.1' });
    t.match(welcome && welcomedLicense(welcome), {
      license: { signature },
      root: Buffer.from(harness.root.publicKey).toString('base64'),
    });
    const texts = [...line, ...harness.lines].join();
    const decoded = line
      .flatMap((text) => text.match(/[\w+/]{40,}/g) ?? [])
      .map((text) => Buffer.from(text, 'base64'));
    for (const hidden of [secret, signature]) t.notOk(`${texts}${decoded.join()}`.includes(hidden));
    t.not(
      (await send('POST', '/v1/welcome', { raw: line[2] ?? '' })).text,
      line[3],
      'a replay has another nonce',
    );
    t.equal(log.head, head);
    t.match((await send('GET', '/v1/invitations', { token })).body.invitations, [{ id, state: 'valid' }]);
  },
);

t.test('no other secret gets it', async (t) => {
  const [revoked, expired, valid] = [await invite(), await invite({ ttl_seconds: 1 }), await invite()];
  await send('DELETE', `/v1/invitations/${revoked.id}`, { token });
  clock.advance(1_000);
  const guessed = `sec_${'A'.repeat(20)}${valid.secret.slice(24)}`;
  for (const [secret, text] of [
    [revoked.secret, /was revoked/],
    [expired.secret, /has expired/],
    [guessed, /is unknown/],
    [hashSecret(valid.secret).replace('sha256:', 'sec_'), /did not issue/],
  ] as const)
    t.match(await meet(secret), { welcome: undefined, fault: { text } });
  const exchange_key = Buffer.alloc(32).toString('base64');
  t.equal((await send('POST', '/v1/welcome', { body: { exchange_key, sealed: '' } })).status, 400);

  const used = { type: 'invitation.used', entity: valid.id, data: { peer_id: harness.admit('b') } } as const;
  log.append([used], { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' });
  t.match(await meet(valid.secret), { welcome: undefined, fault: { kind: 'used' } });
});

t.test('the new host trusts only the pinned member', async (t) => {
  const { secret } = await invite();
  const other = createWelcomeDesk(newIdentity(), random).key;
  for (const key of [other, { exchange_key: other.exchange_key }, { signature: 7 }]) {
    const { fault, line } = await meet(secret, (_, body) => ({ ...body, ...key }));
    t.match(fault, { kind: 'address', text: /did not issue this invitation/ });
    t.equal(line.length, 2, 'the secret is not sent');
  }
  const forged = await meet(secret, (method, body) =>
    method === 'POST' ? { sealed: 'A'.repeat(80) } : body,
  );
  t.match(forged, { welcome: undefined, fault: { text: /did not issue/ } });
});
