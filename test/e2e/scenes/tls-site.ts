/** A lab whose agents have self-signed certificates, as the wizard's default gives them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { createIssuer } from './cluster.ts';

export async function createTlsSite(t: Test) {
  const lab = await createLab();
  t.teardown(() => lab.destroy());
  const issuer = createIssuer(join(lab.directory, 'issuer'));
  const license = join(lab.directory, 'license.json');
  writeFileSync(license, JSON.stringify(issuer.issue()));
  const certificateOf = (host: string) => join(lab.host(host).directory, 'api.crt');
  return {
    lab,
    issuer,
    license,
    certificateOf,
    /** Starts the host's agent, or starts it again, with a new certificate unless `plain`. Returns the fingerprint. */
    async start(
      host: string,
      { plain = false, program }: { plain?: boolean; program?: readonly string[] } = {},
    ) {
      const { directory, address } = lab.host(host);
      const [cert, key] = [certificateOf(host), join(directory, 'api.key')];
      mkdirSync(directory, { recursive: true });
      issuer.trustOn(join(directory, 'config'));
      await lab.agents.findLast((agent) => agent.host.name === host)?.stop();
      await lab.exec(host, [
        ...[
          'openssl',
          'req',
          '-x509',
          '-newkey',
          'ec',
          '-pkeyopt',
          'ec_paramgen_curve:P-256',
          '-nodes',
          '-days',
          '9',
        ],
        ...[
          '-subj',
          `/CN=${host}`,
          '-addext',
          `subjectAltName=IP:${address.ipv4}`,
          '-keyout',
          key,
          '-out',
          cert,
        ],
      ]);
      const tls = plain ? {} : { API_TLS_CERT: cert, API_TLS_KEY: key };
      await lab.startAgent(host, { env: { HEARTBEAT_SECONDS: '1', ...tls }, ...(program && { program }) });
      const shown = await lab.exec(host, [
        'openssl',
        'x509',
        '-noout',
        '-fingerprint',
        '-sha256',
        '-in',
        cert,
      ]);
      return shown.stdout.trim().replace(/.*=/, '');
    },
    /** Runs a command line, whose words hold no space. */
    arctic: (host: string, line: string, input = '') =>
      lab.cli(host, line.split(' '), { check: false, input, timeout: 60_000 }),
  };
}
