/** A full member's API, and the key of a limited member that has a changed program. */
import type { Test } from 'tap';
import { writeHop } from '../../../src/api/auth/hop.ts';
import { PROOF_HEADER, writeProof } from '../../../src/api/auth/site-proof.ts';
import type { ClientId } from '../../../src/vocabulary/brand.ts';
import { newIdentity } from '../local-peer.ts';
import { createHarness } from './harness.ts';

export async function withBranch(t: Test, endpoint?: string) {
  const harness = createHarness(t);
  const { send, clock } = harness;
  const { client_id, client_secret } = await harness.bootstrap();
  const token = await harness.token(client_id, client_secret);
  await send('PUT', '/v1/cluster/admission', { token, body: { invitation_required: true } });
  const identity = newIdentity();
  const branch = harness.admit('branch', { identity, ...(endpoint && { endpoint }) });
  const body = { role: 'limited', reach: ['10.2.0.0/16'] };
  t.match(await send('PUT', `/v1/peers/${branch}`, { token, body }), { status: 200, body });
  const headersOf = (method: string, url: string) => {
    const hop = { to: harness.identity.peerId, at: clock.now(), address: 'x'.repeat(500), method, url };
    const headers = { 'x-request-id': 'r', 'x-arctic-site-client': client_id };
    return { ...headers, 'x-arctic-hop': writeHop(identity, { ...hop, requestId: 'r' }) };
  };
  const sign = (headers: Record<string, string>, body?: unknown) => ({
    ...headers,
    [PROOF_HEADER]: writeProof(identity, headers, JSON.stringify(body) ?? ''),
  });
  const asBranch = (method: string, url: string, more: { body?: unknown; token?: string } = {}) =>
    send(method, url, { ...more, headers: sign(headersOf(method, url), more.body) });
  return {
    ...harness,
    client: client_id as ClientId,
    token,
    branch,
    theirs: identity,
    asBranch,
    headersOf,
    sign,
  };
}
