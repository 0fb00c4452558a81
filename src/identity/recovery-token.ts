import { chmodSync, existsSync, truncateSync, writeFileSync } from 'node:fs';
import type { Random } from '../vocabulary/clock.ts';
import { fileRefusal, writePrivateFile } from './private-file.ts';
import { constantTimeEqual } from './secrets.ts';

/** The break-glass token of one run of the agent (SPEC section 13). The text itself is only in its file. */
export interface RecoveryToken {
  readonly path: string;
  /** Constant time. */
  matches(candidate: string): boolean;
  /** Replaces the token. The old one ends even if the file cannot be written. */
  renew(): void;
}

const TOKEN_BYTES = 32;

/** The unit's user cannot write CONFIG_DIR. Root has made the file for it. */
function overwrite(path: string, text: string, refusal: unknown): void {
  if (!existsSync(path)) throw refusal;
  try {
    // Every token has the same length. Without truncation, a reader never finds the file empty.
    writeFileSync(path, text, { flag: 'r+' });
    truncateSync(path, text.length);
    chmodSync(path, 0o600);
  } catch (error) {
    throw fileRefusal('write', path, error);
  }
}

/** Writes a new token over the last one (0600), so that a token seen once is worth one run of the agent. */
export function createRecoveryToken(path: string, random: Random): RecoveryToken {
  let token = '';
  function renew(): void {
    token = Buffer.from(random.bytes(TOKEN_BYTES)).toString('base64url');
    try {
      writePrivateFile(path, `${token}\n`, { replace: true });
    } catch (error) {
      overwrite(path, `${token}\n`, error);
    }
  }
  renew();
  return { path, renew, matches: (candidate) => constantTimeEqual(candidate.trim(), token) };
}
