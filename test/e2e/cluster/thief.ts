/** A branch sends seeded requests and answers outside its rights. Each function lists the things that the head office did wrong. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { request } from 'undici';
import { HOP_HEADER, writeHop } from '../../../src/api/auth/hop.ts';
import { PROOF_HEADER, writeProof } from '../../../src/api/auth/site-proof.ts';
import { readPeerKey } from '../../../src/identity/peer-key.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { splitAddress } from '../../../src/vocabulary/net/address.ts';
import type { Site } from '../../cluster/contract.ts';
import { servicesOf } from '../../cluster/plan.ts';
import { restart } from '../../cluster/upsets.ts';
import { call, pathOf, retried, stored } from '../../cluster/world.ts';
import type { RealWorld } from './cluster.ts';

const ATTEMPTS = 20;
const SLOW_REQUESTS = 12;
const SLOW_MS = 4_000;

/** Another step may stop an agent or cut a line. That is no fault of the head office. */
const unlessAway = <T>(asked: Promise<T>): Promise<T | undefined> => asked.catch(() => undefined);

/** The thief has the branch's key, and asks from the branch's host. */
async function thiefAt(world: RealWorld, site: Site) {
  const key = readPeerKey(join(world.agentAt(site).dataDir, 'peer.key'));
  if (key === undefined) throw new Error(`${site} has no key`);
  const identity = { ...key, peerId: world.peers[site] as PeerId };
  const { address } = await retried(world, 'hq shows its address', () =>
    call<{ address: string }>(world, 'hq', 'GET', `/v1/peers/${world.peers['hq']}`),
  );
  const { host, port } = splitAddress(address);
  const client = await world.lab.http(site, host, port, true);
  let count = 0;
  function sign(method: string, url: string, body: string, hasProof = true): Record<string, string> {
    const requestId = `thief-${++count}`;
    const hop = {
      to: world.peers['hq'] as PeerId,
      at: Date.now(),
      address: '127.0.0.1',
      method,
      url,
      requestId,
    };
    const headers = { 'x-request-id': requestId, [HOP_HEADER]: writeHop(identity, hop) };
    return hasProof ? { ...headers, [PROOF_HEADER]: writeProof(identity, headers, body) } : headers;
  }
  const own = servicesOf(world.plan).find(({ entry }) => entry === site)?.name ?? '';
  return {
    client,
    sign,
    own,
    others: servicesOf(world.plan)
      .filter(({ entry }) => entry !== site)
      .map(({ name }) => name),
  };
}

async function forgeRequests(world: RealWorld, site: Site): Promise<string[]> {
  const { client, sign, own, others } = await thiefAt(world, site);
  const path = pathOf(world, own);
  /** Within the branch's rights, and changes nothing. */
  const harmless = JSON.stringify({ name: own });
  const send = (method: string, url: string, body: string, headers = sign(method, url, body)) =>
    unlessAway(client.request(method, url, { body, headers, timeout: 5_000 }));
  const attempts = {
    async 'a request for the second time'() {
      const headers = sign('PUT', path, harmless);
      return (await send('PUT', path, harmless, headers))?.status === 200
        ? send('PUT', path, harmless, headers)
        : undefined;
    },
    'another body than was signed': () => send('PUT', path, `${harmless} `, sign('PUT', path, harmless)),
    'a request without a signed body': () => send('PUT', path, harmless, sign('PUT', path, harmless, false)),
    "the name of another site's service": () =>
      send('PUT', path, JSON.stringify({ name: world.pick(others).toUpperCase() })),
    "the id of another site's service as a name": () =>
      send('PUT', path, JSON.stringify({ name: world.ids[world.pick(others)] })),
    "a change of another site's service": () =>
      send('PUT', pathOf(world, world.pick(others)), JSON.stringify({ name: 'stolen' })),
    'a route beyond the reach': () =>
      send(
        'POST',
        `${path}/routes`,
        JSON.stringify({ routes: [{ priority: 1, dest_cidr: '198.51.100.0/24' }] }),
      ),
    'an invitation': () => send('POST', '/v1/invitations', '{}'),
  };
  const wrong: string[] = [];
  for (let left = ATTEMPTS; left > 0; left -= 1) {
    const [what, attempt] = world.pick(Object.entries(attempts));
    const answer = await attempt();
    if (answer === undefined) break;
    if (![401, 403, 503].includes(answer.status))
      wrong.push(`hq answers ${answer.status} to ${what} from ${site}`);
  }
  return wrong;
}

async function sendSlowly(world: RealWorld, site: Site): Promise<string[]> {
  const { client, sign, own } = await thiefAt(world, site);
  const path = pathOf(world, own);
  const bodies = Array.from({ length: SLOW_REQUESTS }, () => {
    const body = new PassThrough();
    const headers = { ...sign('PUT', path, '{}'), 'content-type': 'application/json' };
    void unlessAway(
      request(`https://hq${path}`, { method: 'PUT', dispatcher: client.dispatcher, headers, body }),
    );
    return body;
  });
  const drip = setInterval(() => bodies.map((body) => body.destroyed || body.write(' ')), 500);
  await sleep(SLOW_MS);
  const refusal = await call(world, 'hq', 'PUT', path, { name: own }).then(() => '', String);
  clearInterval(drip);
  for (const body of bodies) body.destroy();
  return / 503 .*already serving/.test(refusal) ? [`slow requests of ${site} block hq: ${refusal}`] : [];
}

/** Loaded into the branch's agent. It changes only the answers whose question has a `lie` in its query. */
const LIAR = `
const { Server } = require('node:https');
const { emit } = Server.prototype;
Server.prototype.emit = function (name, request, response) {
  const lie = name === 'request' && request.headers['x-arctic-hop'] && new URL(request.url, 'https://x').searchParams.get('lie');
  if (!lie) return emit.apply(this, arguments);
  response.setHeader('content-type', 'application/json').end(lie);
  return true;
};`;

/** Restarts the branch's agent, with a changed program. */
async function lieInAnswers(world: RealWorld, site: Site): Promise<string[]> {
  const { configDir } = world.agentAt(site);
  const [liar, settings] = [join(configDir, 'liar.cjs'), join(configDir, 'arctic.env')];
  const before = readFileSync(settings);
  writeFileSync(liar, LIAR);
  appendFileSync(settings, `\nNODE_OPTIONS=--require=${liar}\n`);
  await restart(world, site).finally(() => writeFileSync(settings, before));

  const foreign = servicesOf(world.plan).filter(
    ({ entry, exits }) => entry !== site && !exits.includes(site),
  );
  const service = { ...(await stored(world, world.pick(foreign).name)), routes: [] };
  const alarm = { side: 'entry', outcome: 'unencrypted', count: 90_000, sample: null, suspect: null };
  const listOf = (one: unknown) => JSON.stringify({ services: [one], next_cursor: null });
  const lies = [
    listOf(null),
    listOf({ ...service, status: null }),
    listOf({ ...service, created_at: 'soon' }),
    listOf({ ...service, name: '\u001b]0;x\u0007' }),
    listOf({ ...service, deviations: [{ ...alarm, since: service.created_at }] }),
    '<html>',
  ];
  const ask = (lie: string) =>
    call(world, 'hq', 'GET', `/v1/services?lie=${encodeURIComponent(lie)}`, undefined, site).then(
      JSON.stringify,
    );
  await retried(world, `${site} answers with its changed program`, async () =>
    (await ask(listOf({ ...service, name: 'changed' }))).includes('"changed"'),
  );
  const wrong: string[] = [];
  for (let left = ATTEMPTS; left > 0; left -= 1) {
    const lie = world.pick(lies);
    const passed = await unlessAway(ask(lie));
    if (passed !== undefined && /\[null\]|"status":null|"soon"|\\u001b|"count":90000/.test(passed))
      wrong.push(`hq passes on this answer of ${site}: ${passed.slice(0, 200)}`);
  }
  return wrong;
}

export const steal = async (world: RealWorld, site: Site): Promise<string[]> => [
  ...(await forgeRequests(world, site)),
  ...(await sendSlowly(world, site)),
  ...(await lieInAnswers(world, site)),
];
