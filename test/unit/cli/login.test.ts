import { randomBytes, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createKnownCertificates } from '../../../cli/client/known-certificates.ts';
import { chooseTarget } from '../../../cli/client/target.ts';
import { judgeCertificate, parseFingerprint } from '../../../cli/client/trust.ts';
import type { ConfigCluster } from '../../../cli/config/config.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import { signCertificate, signerOf } from '../../../src/identity/certificate-proof.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { createTranscript } from '../../transcript.ts';
import { startFakeApi } from './fake-api.ts';
import { createHome } from './run-cli.ts';
import { CLUSTER, LOCAL, peers, SECRET, ULID, writeConfig } from './scene.ts';

const certificate = (name: string) => join(import.meta.dirname, '../api/tls', `${name}.crt`);
const [SERVED = '', ANOTHER = ''] = ['test', 'renewed'].map(
  (name) => new X509Certificate(readFileSync(certificate(name))).fingerprint256,
);
const ID = `cli_${ULID}`;

async function laptop(t: Test, scheme = 'https') {
  const home = createHome();
  const api = await startFakeApi(
    {
      'GET /v1/cluster/identity': {
        body: { peer_id: LOCAL, cluster_id: CLUSTER, license_id: `lic_${ULID}` },
      },
      'GET /v1/license': { body: { customer_id: 'cust_acme' } },
      'GET /v1/peers': { body: { peers, next_cursor: null } },
    },
    scheme,
  );
  t.teardown(async () => {
    await api.close();
    home.remove();
  });
  return {
    home,
    api,
    login: ['login', api.url, '--client-id', ID],
    config: () => readFileSync(home.configPath, 'utf8'),
    /** Only the public identity was asked for, and no file was written. */
    untouched: () =>
      api.asked.every(({ path }) => path === '/v1/cluster/identity') && !existsSync(home.configPath),
  };
}

t.test('no secret is sent before the certificate is accepted', async (t) => {
  const { home, login, untouched } = await laptop(t);
  const stdin = SECRET;
  t.match(await home.run([...login, '--yes'], { stdin }), { code: 2, stderr: /--fingerprint/ });
  t.match(await home.run([...login, '--fingerprint', ANOTHER], { stdin }), { code: 4, stderr: SERVED });
  t.match(await home.run([...login, '--fingerprint', 'AB:CD'], { stdin }), { code: 2 });
  for (const answers of [['n', SECRET], ['', SECRET], []])
    t.match(await home.run(login, { answers }), { code: 1, stderr: SERVED.slice(0, 48) });
  t.ok(untouched());
});

t.test('the next step is one that the credential may take', async (t) => {
  const { home, api, login } = await laptop(t, 'http');
  for (const [scope, next] of [
    ['admin', 'status'],
    ['audit.read', 'audit export'],
    ['services.read services.write', 'services list'],
  ]) {
    api.replies['POST /v1/oauth/token'] = { body: { access_token: 'token', expires_in: 3600, scope } };
    t.match(await home.run(login, { stdin: SECRET }), { code: 0, stderr: `Next: arctic ${next}` });
  }
});

t.test('a fingerprint demands TLS', async (t) => {
  const { home, login, untouched } = await laptop(t, 'http');
  t.match(await home.run([...login, '--fingerprint', SERVED], { stdin: SECRET }), {
    code: 4,
    stderr: /does not speak TLS/,
  });
  t.ok(untouched());
});

t.test('the secret comes from a prompt, stdin or a file, and is never shown', async (t) => {
  const { home, api, login, config } = await laptop(t);
  const [text, json] = [join(home.directory, 'secret'), join(home.directory, 'credential.json')];
  writeFileSync(text, `${SECRET}\r\n`, { mode: 0o600 });
  writeFileSync(json, JSON.stringify({ client_id: ID, client_secret: SECRET }), { mode: 0o600 });
  const pinned = ['--fingerprint', SERVED, '--trace'];
  for (const [argv, options] of [
    [['login', api.url], { answers: ['y', ID, SECRET] }],
    [[...login, ...pinned], { stdin: `${SECRET}\n`, env: { ARCTIC_TOKEN: 'other' } }],
    [[...login, ...pinned, '--secret-file', text], {}],
    [['login', api.url, ...pinned, '--credentials-file', json], {}],
  ] as const) {
    api.asked.length = 0;
    const outcome = await home.run(argv, options);
    t.match(outcome, { code: 0, stdout: /Logged in to london/ });
    t.notMatch(outcome.stdout + outcome.stderr, SECRET);
    t.match(
      api.asked[1],
      { path: '/v1/oauth/token', body: new RegExp(`${SECRET}$`) },
      'no cached token stands in',
    );
  }
  t.match(config(), SERVED);
  t.equal(statSync(home.configPath).mode & 0o777, 0o600);
  for (const wrong of [
    ['--secret', SECRET],
    ['--secret-file', SECRET],
    ['--client-id', SECRET],
  ]) {
    const outcome = await home.run([...login, ...pinned, ...wrong], { stdin: SECRET });
    t.equal(outcome.code, 2);
    t.notMatch(outcome.stderr, SECRET);
  }
});

t.test('a refused credential changes nothing', async (t) => {
  const { home, api, login, config } = await laptop(t);
  writeConfig(home, [api.url]);
  const before = config();
  api.replies['POST /v1/oauth/token'] = {
    status: 401,
    body: { error: 'invalid_client', code: 'UNAUTHORIZED' },
  };
  t.match(await home.run([...login, '--fingerprint', SERVED], { stdin: 'wrong' }), {
    code: 5,
    stderr: /Nothing was saved/,
  });
  t.equal(config(), before);
});

t.test('a credential of few scopes logs in, and keeps the name and the comments of the file', async (t) => {
  const { home, api, login, config } = await laptop(t);
  writeConfig(home, ['https://127.0.0.1:9']);
  for (const path of ['license', 'peers'])
    api.replies[`GET /v1/${path}`] = { status: 403, body: { error: 'no.', code: 'FORBIDDEN' } };
  t.match(await home.run([...login, '--fingerprint', SERVED], { stdin: SECRET }), { code: 0 });
  t.match(
    config(),
    new RegExp(`# kept comment.*- ${api.url}\\s+- https://127.0.0.1:9.*name: production`, 's'),
  );
});

t.test('a changed certificate without a member’s signature gets no secret, until a new login', async (t) => {
  const { home, api, login, config } = await laptop(t);
  await home.run([...login, '--fingerprint', SERVED], { stdin: SECRET });
  writeFileSync(home.configPath, config().replace(SERVED, ANOTHER));
  api.asked.length = 0;
  for (const more of [[], ['--url', api.url], ['--token', 'x']])
    t.match(await home.run(['peers', 'list', ...more]), { code: 4, stderr: /has changed.*arctic login/ });
  t.same(
    api.asked.filter(({ path, headers }) => path !== '/v1/cluster/identity' || headers.authorization),
    [],
  );
  t.match(await home.run(['login', api.url], { answers: ['y'] }), {
    code: 0,
    stderr: /Warning: .* has changed/,
  });
  t.match(await home.run(['peers', 'list']), { code: 0 });
});

t.test('a certificate that the system trusts needs no question and no pin', async (t) => {
  const { home, login, config } = await laptop(t);
  const system = { SSL_CERT_FILE: certificate('test') };
  t.match(await home.spawn(login, { stdin: SECRET, env: system }), { code: 0 });
  t.notMatch(config(), SERVED);
  t.match(await home.spawn(login, { stdin: SECRET, env: { NODE_EXTRA_CA_CERTS: certificate('test') } }), {
    code: 0,
  });
  t.match(config(), SERVED, 'the next shell may lack the variable');
});

t.test('the messages about certificates', async (t) => {
  const { home, login, config } = await laptop(t);
  const plain = await laptop(t, 'http');
  const transcript = createTranscript();
  const show = async (...argv: string[]) =>
    transcript.add(`$ arctic ${argv.join(' ')}`, await home.run(argv, { stdin: SECRET }));
  await show(...login, '--fingerprint', ANOTHER);
  await show(...login, '--fingerprint', SERVED);
  writeFileSync(home.configPath, config().replace(SERVED, ANOTHER));
  await show('peers', 'list');
  await show('login', plain.api.url, '--client-id', ID, '--fingerprint', SERVED);
  await show('logout', '--yes');
  matchSnapshot(t, 'login', transcript.take());
});

const base = 'https://agent.example:8080';
const cluster: ConfigCluster = {
  cluster_id: CLUSTER,
  customer_id: '',
  client_id: ID,
  client_secret: SECRET,
  peers: [{ peer_id: LOCAL, name: 'london', endpoints: [base] }],
  default_peer: LOCAL,
  name: 'london',
};

t.test('a pin outranks the word of members', async (t) => {
  const shown = { base, fingerprint: SERVED, fault: 'DEPTH_ZERO_SELF_SIGNED_CERT' };
  const pinned = (url: string, pin: string) => [{ ...cluster, certificates: { [url]: pin } }];
  t.equal(judgeCertificate(shown), 'unknown');
  t.equal(judgeCertificate({ ...shown, base: 'https://127.example.org' }), 'unknown');
  t.equal(judgeCertificate(shown, [cluster], [SERVED]), 'trusted');
  t.equal(judgeCertificate(shown, pinned('https://other-name.example', SERVED)), 'trusted');
  t.equal(judgeCertificate(shown, pinned(base, ANOTHER), [SERVED]), 'changed');
  t.equal(judgeCertificate({ ...shown, fault: undefined }, pinned(base, ANOTHER)), 'trusted');
});

t.test('http:// to another host is only its address', async (t) => {
  const plain = base.replace('https:', 'http:');
  const peers = [{ peer_id: LOCAL, name: 'london', endpoints: [plain, base] }];
  const config = {
    current_cluster: CLUSTER,
    clusters: { [CLUSTER]: { ...cluster, peers } },
    preferences: {},
  };
  for (const given of [plain, base, undefined])
    t.match(
      chooseTarget(config, given, 'cluster', () => undefined),
      { endpoints: { length: 1, 0: { base } }, unknown: false },
    );
  t.match(
    chooseTarget(config, 'http://other.example:8080', 'cluster', () => undefined),
    { endpoints: [{ base: 'https://other.example:8080' }] },
  );
});

t.test('a certificate is trusted by the signature of the member that belongs at its address', async (t) => {
  const keyed = () => {
    const signer = createSigner(randomBytes(32));
    return {
      sign: (message: Uint8Array) => signer.sign(message),
      publicKey: signer.publicKey,
      peerId: peerIdOf(signer.publicKey),
    };
  };
  const [london, paris, stranger] = [keyed(), keyed(), keyed()];
  const old = { ...keyed(), peerId: `peer_${ULID}` };
  const home = createHome();
  t.teardown(() => home.remove());
  const at = (name: string, scheme = 'http') => `${scheme}://${name}.example:8080`;
  const peers = Object.entries({ london, paris, old }).map(([name, { peerId }]) => ({
    peer_id: peerId,
    name,
    endpoints: [at(name)],
  }));
  let config = { clusters: { [CLUSTER]: { ...cluster, peers } }, preferences: {} };
  const verdict = (
    name: string,
    by: typeof london,
    { signed = SERVED, shown = SERVED, claims = by.peerId, token = '' } = {},
  ) =>
    createKnownCertificates({
      configPath: home.configPath,
      config: async () => config,
      async changeConfig(change) {
        config = change(config);
      },
      signerAt: async ({ fingerprint }) =>
        signerOf(
          {
            peer_id: claims,
            public_key: Buffer.from(by.publicKey).toString('base64'),
            certificate_signature: signCertificate(by, signed),
          },
          fingerprint,
        ),
    }).stored({ token })({
      base: at(name, 'https'),
      fingerprint: shown,
      fault: 'DEPTH_ZERO_SELF_SIGNED_CERT',
    });

  t.equal(await verdict('london', london), 'trusted');
  t.equal(await verdict('unlisted', paris), 'trusted');
  t.equal(await verdict('london', paris), 'unknown', 'another member');
  t.equal(await verdict('unlisted', stranger), 'unknown');
  t.equal(
    await verdict('london', stranger, { claims: london.peerId }),
    'unknown',
    "a member's ID with another key",
  );
  t.equal(
    await verdict('london', london, { shown: ANOTHER }),
    'unknown',
    "a member's answer, passed on by somebody else",
  );
  const token = `x.${btoa(JSON.stringify({ iss: stranger.peerId }))}.x`;
  t.equal(await verdict('unlisted', stranger, { token }), 'trusted', 'the issuer of --token');
  t.equal(
    await verdict('unlisted', stranger, { claims: old.peerId }),
    'unknown',
    'a random ID proves nothing',
  );
  t.equal(await verdict('old', old), 'trusted', 'so its first certificate is pinned');
  t.equal(await verdict('old', stranger, { claims: old.peerId, signed: ANOTHER, shown: ANOTHER }), 'changed');
});

t.test('a fingerprint is read as tools print it', async (t) => {
  for (const text of [
    `sha256 Fingerprint=${SERVED}`,
    SERVED.replaceAll(':', ' '),
    `SHA256:${SERVED.replaceAll(':', '').toLowerCase()}`,
  ])
    t.equal(parseFingerprint(text), SERVED);
  t.equal(parseFingerprint(SERVED.slice(3)), undefined);
});
