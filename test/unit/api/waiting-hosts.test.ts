/** Hosts with a shared invitation wait at the real API until an operator admits them. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { Exchange } from '../../../cli/client/exchange.ts';
import { awaitAdmission } from '../../../cli/setup/admission.ts';
import { meetMember } from '../../../cli/setup/member.ts';
import { decideUseInvitation } from '../../../src/commands/invitations.ts';
import { createOwnSecret } from '../../../src/identity/invitation.ts';
import { hashSecret } from '../../../src/identity/secrets.ts';
import { random } from '../local-peer.ts';
import { createHarness } from './harness.ts';

const CLAIMS = { name: 'debian', macs: ['52:54:00:12:34:56'], lans: ['10.17.0.0/24'] };
const address = 'member:8080';

async function headOffice(t, uses = 2) {
  const harness = createHarness(t);
  const token = await harness.admin();
  const call = (method, url, body?) => harness.send(method, url, { token, body });
  harness.log.append(
    [{ type: 'peer.updated', entity: harness.identity.peerId, data: { version: '2.0.0' } }],
    {
      actor: { kind: 'system', id: null, address: null },
      correlationId: 'version',
    },
  );
  await call('POST', '/v1/sites', { name: 'hq', networks: ['10.0.0.0/24'] });
  await call('POST', '/v1/sites/connect', {});
  for (const n of [17, 18, 19])
    await call('POST', '/v1/sites', { name: `shop${n}`, networks: [`10.${n}.0.0/24`], gateway_ids: [] });
  const shared = (await call('POST', '/v1/invitations', { uses, ttl_seconds: 90 * 86_400 })).body;
  const secret: string = shared.token.split('@')[0];
  const exchange: Pick<Exchange, 'send'> = {
    async send({ method, path, body }) {
      const { status, text } = await harness.send(method, path, body === undefined ? {} : { raw: body });
      return { status, contentType: '', text };
    },
  };
  const meet = (target) => meetMember(exchange as Exchange, { address, ...target });
  function newHost(claims = {}) {
    const own = createOwnSecret(secret, random);
    return {
      own,
      ask: () => meet({ secret, report: { secret_hash: hashSecret(own), ...CLAIMS, ...claims } }),
    };
  }
  return {
    ...{ ...harness, call, shared, secret, meet, newHost },
    waiting: async () => (await call('GET', '/v1/waiting-hosts')).body.hosts,
    admit: (id, site, more = {}) => call('POST', `/v1/waiting-hosts/${id}/admit`, { site, ...more }),
    state: async () => (await call('GET', '/v1/invitations')).body.invitations[0],
  };
}

t.test('a host gets nothing until it is admitted, and then only that host does', async (t) => {
  const { secret, meet, newHost, waiting, admit, call, log, views, identity, clock, lines } =
    await headOffice(t);
  const [host, twin, { head }] = [newHost(), newHost(), log];
  t.strictSame(Object.keys(await meet({ secret })), ['fault']);
  const context = { localPeer: identity.peerId, now: clock.now() };
  t.throws(
    () => decideUseInvitation(views, { peer: 'peer_x', secretHash: hashSecret(secret) }, context),
    /shared/,
  );
  const { ticket, ...rest } = await host.ask();
  await twin.ask();
  t.strictSame([Object.keys(ticket), rest], [['host_id', 'is_admitted'], {}]);
  t.match(await meet({ secret: host.own }), { fault: { kind: 'refused' } });
  t.equal(log.head, head, 'waiting causes no event');
  t.match((await call('GET', '/v1/status')).body.waiting_hosts, [
    { id: ticket.host_id, address: '127.0.0.1', ...CLAIMS },
    CLAIMS,
  ]);

  t.match(await admit(ticket.host_id, 'shop17'), { status: 201, body: { role: 'limited', site: 'shop17' } });
  t.match(await host.ask(), { ticket: { is_admitted: true } });
  t.match(await meet({ secret: host.own }), {
    welcome: { host_name: 'shop17', sites: { site: { name: 'shop17' } } },
  });
  t.match(await twin.ask(), { ticket: { is_admitted: false } });
  t.match(await meet({ secret }), { fault: { kind: 'shared' } });
  t.equal((await waiting()).length, 1);
  t.match(log.read({ types: ['invitation.host_admitted'] }), [{ actor: { kind: 'client' }, data: CLAIMS }]);
  for (const hidden of [secret, host.own]) t.notMatch(lines.join(), hidden);
});

t.test('the uses run out, and a lapsed admission gives its use back', async (t) => {
  const { newHost, admit, state, waiting, call } = await headOffice(t);
  const hosts = [newHost(), newHost(), newHost(), newHost()];
  const ids = [];
  for (const host of hosts) ids.push((await host.ask()).ticket.host_id);
  const first = (await admit(ids[0], 'shop17')).body;
  t.match(await admit(ids[1], 'shop17'), { status: 400, text: `arctic peers uninvite ${first.id}` });
  await call('DELETE', `/v1/invitations/${first.id}`);
  await admit(ids[1], 'shop17');
  t.match(await state(), { state: 'valid', admitted: 1 });
  const last = (await admit(ids[2], 'shop18')).body;
  t.match(await state(), { state: 'used', uses: 2, admitted: 2 });
  t.match(await hosts[2].ask(), { ticket: { is_admitted: true } });
  t.match(await hosts[3].ask(), { fault: { kind: 'refused', text: /no use left/ } });
  t.match(await admit(ids[3], 'shop19'), { status: 404 });
  t.strictSame(await waiting(), []);
  await call('DELETE', `/v1/invitations/${last.id}`);
  t.match(await state(), { state: 'valid', admitted: 1 });
});

t.test('the list is bounded, takes no free text, and ends with its invitation', async (t) => {
  const { newHost, waiting, clock, call, shared, admit } = await headOffice(t);
  for (const claims of [
    { name: 'a\u001b[2J' },
    { name: 'run this' },
    { macs: ['x'] },
    { lans: ['<b>'] },
    { more: 1 },
  ])
    t.match(await newHost(claims).ask(), { fault: { text: /malformed/ } });
  const first = newHost();
  const { host_id } = (await first.ask()).ticket;
  for (let count = 1; count < 50; count += 1) await newHost().ask();
  t.match(await newHost().ask(), { fault: { kind: 'busy', text: /too many/ } });
  await clock.advance(20_000);
  t.match(await first.ask(), { ticket: { host_id } });
  await clock.advance(20_000);
  t.match(await waiting(), { length: 1, 0: { id: host_id } });
  t.match(await admit(host_id, 'hq'), { status: 400, text: /already has the gateway/ });
  t.match(await admit(host_id, 'nowhere'), { status: 404 });
  await call('DELETE', `/v1/invitations/${shared.id}`);
  t.strictSame(await waiting(), []);
  t.match(await first.ask(), { fault: { kind: 'refused', text: /revoked/ } });
  for (const body of [
    { uses: 2, role: 'full' },
    { uses: 2, site: 'shop17' },
    { uses: 0 },
    { ttl_seconds: 31 * 86_400 },
  ])
    t.match(await call('POST', '/v1/invitations', body), { status: 400 });
});

t.test('setup waits for its line and its admission, and keeps only the admitted secret', async (t) => {
  const { secret, meet, waiting, admit, call, clock } = await headOffice(t);
  const path = join(t.testdir(), 'admitted.token');
  let [pauses, renewals, admission] = [0, 0, undefined];
  const run = () =>
    awaitAdmission(
      { address, secret, path, lineTimeoutMs: 120_000, isBootstrapped: false },
      {
        clock,
        meet: async (target) => (pauses % 2 ? meet(target) : { fault: { kind: 'address', text: 'no line' } }),
        readClaims: async () => CLAIMS,
        note() {},
        async onAdmitted() {
          renewals += 1;
        },
        async sleep() {
          pauses += 1;
          const [host] = await waiting();
          if (renewals === 0) t.notOk(existsSync(path));
          if (host) admission = (await admit(host.id, 'shop17')).body;
        },
      },
    );
  const own = await run();
  t.match(await meet({ secret: own }), { welcome: { host_name: 'shop17' } });
  t.notMatch(readFileSync(path, 'utf8'), secret);
  t.strictSame([await run(), renewals], [own, 1], 'an interrupted join needs no second admission');
  await call('DELETE', `/v1/invitations/${admission.id}`);
  t.not(await run(), own, 'after a revocation the host waits again');
});
