/** The builder's OpenPGP key. It stays in a keyring outside the clone, and only this host's gpg reads it. */
import { mkdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { run, say } from './steps.ts';

export interface Signer {
  /** In ASCII armor. */
  readonly publicKey: string;
  sign(file: string, kind: 'clearsign' | 'detach-sign', output: string): void;
}

const NAME = 'Arctic packages';

/** `SIGNING_KEY` names a key of the builder's own keyring. Without it, the first build makes one in ~/arctic-signing. */
export function openSigner(env: NodeJS.ProcessEnv = process.env): Signer {
  const given = env['SIGNING_KEY'] || undefined;
  const home = join(env['HOME'] || homedir(), 'arctic-signing');
  const key = given ?? `=${NAME}`;
  const gpg = (...argv: string[]): string =>
    run(['gpg', '--batch', '--armor', ...(given ? [] : ['--homedir', home]), ...argv], { env });
  if (given === undefined) {
    mkdirSync(home, { recursive: true, mode: 0o700 });
    if (gpg('--list-secret-keys') === '') {
      gpg('--passphrase=', '--quick-generate-key', NAME, 'ed25519', 'sign', 'never');
      say(`made a signing key in ${home}. Keep a copy: hosts accept later packages only from this key.`);
    }
  }
  // Fails at once for a key that cannot sign, and not at the end of the build.
  gpg('--local-user', key, '--output=-', '--detach-sign', '/dev/null');
  return {
    publicKey: gpg('--export-options=export-minimal', '--export', key),
    sign: (file, kind, output) =>
      void gpg('--local-user', key, '--digest-algo=SHA512', '--yes', `--output=${output}`, `--${kind}`, file),
  };
}
