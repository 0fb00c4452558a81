/** The sender of `strangers.ts`, in the lab's client: `stranger-load.ts ROW PREFIX SECONDS OTHER_MEMBER`. */
import { randomBytes } from 'node:crypto';
import { connect as connectTcp } from 'node:net';
import { connect } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { peerIdOf } from '../../events/proof/peer-id.ts';
import { offerHybrid } from '../../src/identity/hybrid.ts';
import { createEphemeral } from '../../src/identity/key-schedule.ts';

const [, program, row = '', prefix, seconds, other] = process.argv;

interface Load {
  readonly request: string;
  /** Sent without end, instead of the next request. */
  readonly endless?: string;
  /** 4,000 connections from 250 networks, which read nothing. Otherwise one network has 16, which ask again after each answer. */
  readonly holds?: true;
}

const head = (line: string, ...headers: string[]) =>
  [`${line} HTTP/1.1`, 'host: x', ...headers, '\r\n'].join('\r\n');
const post = (path: string, body: string, type = 'json'): Load => ({
  request: head(`POST ${path}`, `content-type: application/${type}`, `content-length: ${body.length}`) + body,
});
const chunked = (path: string, ...headers: string[]) =>
  head(`POST ${path}`, 'content-type: application/json', 'transfer-encoding: chunked', ...headers);
const PIECES = '1\r\na\r\n'.repeat(16_000);
const base64 = (bytes: Uint8Array = randomBytes(32)) => Buffer.from(bytes).toString('base64');

function hello(): string {
  const [key, own] = [randomBytes(32), createEphemeral(randomBytes(32))];
  const id = '01JD0000000000000000000001';
  const names = { customer_id: 'cust_lab', license_id: `lic_${id}`, cluster_id: `clu_${id}`, name: 'x' };
  return JSON.stringify({
    ...{ kind: 'hello', protocols: [2, 1], intent: 'join', to: null, challenge: base64(), time: Date.now() },
    ...{ ephemeral: base64(own.publicKey), ml_kem: base64(offerHybrid(own, randomBytes(64)).mlKem) },
    from: {
      peer_id: peerIdOf(key),
      public_key: base64(key),
      ...names,
      address: 'x:1',
      endpoints: [],
      version: 'v1.11.0',
    },
  });
}

const READS = [
  '/livez',
  '/readyz',
  '/v1/cluster/identity',
  '/.well-known/jwks.json',
  '/v1/welcome',
  '/v1/openapi.json',
  '/console/main.js',
];
const FORWARDED = `x-arctic-peer: ${other}`;

export const LOADS: Readonly<Record<string, Load>> = {
  'TLS handshakes': { request: head('GET /livez', 'connection: close') },
  ...Object.fromEntries(READS.map((path) => [`GET ${path}`, { request: head(`GET ${path}`) }])),
  'HEAD /v1/openapi.json, gzip': { request: head('HEAD /v1/openapi.json', 'accept-encoding: gzip') },
  'GET /v1/openapi.json, forwarded': {
    request: head('GET /v1/openapi.json', FORWARDED, 'accept-encoding: gzip'),
  },
  'a false token': { request: head('GET /v1/services', 'authorization: Bearer a.b.c') },
  'POST /v1/oauth/token': post(
    '/v1/oauth/token',
    'grant_type=client_credentials&client_id=a&client_secret=b',
    'x-www-form-urlencoded',
  ),
  'POST /v1/bootstrap': post('/v1/bootstrap', JSON.stringify({ license: Array(20_000).fill({}) })),
  'POST /v1/welcome': post('/v1/welcome', JSON.stringify({ exchange_key: base64(), sealed: base64() })),
  'POST /v1/console/sign-ins': post('/v1/console/sign-ins', JSON.stringify({ code: base64() })),
  hellos: post('/v1/peer/handshake', hello()),
  'a body in pieces of one byte': { request: chunked('/v1/peer/handshake'), endless: PIECES },
  'the same, forwarded': {
    request: chunked('/v1/services', FORWARDED, 'x-arctic-recovery: x'),
    endless: PIECES,
  },
  '250 networks: unfinished bodies in pieces': {
    request: chunked('/v1/peer/handshake') + PIECES.slice(0, 12_000),
    holds: true,
  },
  '250 networks: unread answers': { request: head('GET /v1/openapi.json').repeat(8), holds: true },
};

function send({ request, endless, holds }: Load): void {
  const statuses = new Map<string, number>();
  function open(host: number): void {
    const tcp = connectTcp({ host: '10.91.1.1', port: 8080, localAddress: `${prefix}.${host}` });
    // The dearest group that the agent accepts.
    const socket = connect({ socket: tcp, rejectUnauthorized: false, ecdhCurve: 'P-384' }).on(
      'error',
      () => {},
    );
    socket.write(request);
    if (holds) return;
    const pump = () => socket.write(endless ?? '', (error) => error || setImmediate(pump));
    if (endless !== undefined) pump();
    socket.once('close', () => setTimeout(open, 10, host));
    socket.on('data', (data: Buffer) => {
      const [, status] = /^HTTP\/1\.1 (\d+)/.exec(data.toString('latin1', 0, 12)) ?? [];
      if (status === undefined) return;
      statuses.set(status, (statuses.get(status) ?? 0) + 1);
      if (endless === undefined) socket.write(request);
    });
  }
  for (let n = 0; n < (holds ? 4_000 : 16); n += 1) setTimeout(open, n, holds ? 1 + (n % 250) : 1);
  setTimeout(() => {
    console.log(Array.from(statuses, ([status, count]) => `${count} times ${status}`).join(', '));
    process.exit(0);
  }, Number(seconds) * 1_000);
}

const load = LOADS[row];
if (program === fileURLToPath(import.meta.url) && load !== undefined) send(load);
