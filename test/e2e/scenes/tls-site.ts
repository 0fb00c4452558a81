/** A lab whose agents have the certificates that they make themselves. */
import { X509Certificate } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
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
  const certificateOf = (host: string) => join(lab.host(host).directory, 'config/api.crt');
  return {
    lab,
    issuer,
    license,
    certificateOf,
    /** Starts the host's agent, or starts it again, with a new certificate. Returns the fingerprint. */
    async start(host: string) {
      issuer.trustOn(join(lab.host(host).directory, 'config'));
      await lab.agents.findLast((agent) => agent.host.name === host)?.stop();
      rmSync(certificateOf(host), { force: true });
      await lab.startAgent(host, { env: { HEARTBEAT_SECONDS: '1' } });
      return new X509Certificate(readFileSync(certificateOf(host))).fingerprint256;
    },
    /** Runs a command line, whose words hold no space. */
    arctic: (host: string, line: string, input = '') =>
      lab.cli(host, line.split(' '), { check: false, input, timeout: 60_000 }),
  };
}
