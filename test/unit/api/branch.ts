/** A full member's API, and the key of a limited member that has a changed program. */
import type { Test } from 'tap';
import { logUsesRoles } from '../../../projections/roles.ts';
import { writeHop } from '../../../src/api/auth/hop.ts';
import type { ClientId } from '../../../src/vocabulary/brand.ts';
import { newIdentity } from '../local-peer.ts';
import { createHarness } from './harness.ts';

export async function withBranch(t: Test, endpoint?: string) {
  const harness = createHarness(t);
  const { send, clock, log } = harness;
  const { client_id, client_secret } = await harness.bootstrap();
  const token = await harness.token(client_id, client_secret);
  await send('PUT', '/v1/cluster/admission', { token, body: { invitation_required: true } });
  const identity = newIdentity();
  const branch = harness.admit('branch', { identity, ...(endpoint && { endpoint }) });
  const by = { actor: { kind: 'system', id: null, address: null }, correlationId: 'cor_test' } as const;
  log.append([{ type: 'peer.updated', entity: branch, data: { version: 'v1.7.0' } }], by);
  t.notOk(logUsesRoles(log));
  const body = { role: 'limited', reach: ['10.2.0.0/16'] };
  t.match(await send('PUT', `/v1/peers/${branch}`, { token, body }), { status: 200, body });
  t.ok(logUsesRoles(log), 'a downgrade is refused from now on');
  const headersOf = (method: string, url: string) => {
    const hop = { to: harness.identity.peerId, at: clock.now(), address: 'x'.repeat(500), method, url };
    const headers = { 'x-request-id': 'r', 'x-arctic-site-client': client_id };
    return { ...headers, 'x-arctic-hop': writeHop(identity, { ...hop, requestId: 'r' }) };
  };
  const asBranch = (method: string, url: string, more: { body?: unknown; token?: string } = {}) =>
    send(method, url, { ...more, headers: headersOf(method, url) });
  const runs = (version: string) =>
    log.append([{ type: 'peer.updated', entity: branch, data: { version } }], by);
  return {
    ...harness,
    client: client_id as ClientId,
    token,
    branch,
    theirs: identity,
    asBranch,
    headersOf,
    runs,
  };
}
