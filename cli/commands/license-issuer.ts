import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createLicenseRoot, formatRootKey, issueLicense, parseRootKey } from '../../src/identity/license.ts';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { formatPublicRoot } from '../../src/identity/trust-roots.ts';
import type { Random } from '../../src/vocabulary/clock.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { createIds } from '../../src/vocabulary/ids.ts';
import { calendarSpan, durationOf } from '../../src/vocabulary/time/moment.ts';
import type { Run } from '../command.ts';
import { exposure } from '../config/config-file.ts';
import { errorCode, Failure, systemReason, usageFailure } from '../failure.ts';
import { readBounded } from '../files/bounded-read.ts';

const random: Random = {
  bytes: (count) => new Uint8Array(randomBytes(count)),
  fraction: Math.random,
};

/** Writes root.key and root.pub. Neither is ever replaced: a lost root cannot be made again. */
export const createRoot: Run = async (context, input) => {
  const directory = input.requiredText('out');
  const keyPath = join(directory, 'root.key');
  const publicPath = join(directory, 'root.pub');
  const root = createLicenseRoot(random);
  const publicKey = Buffer.from(root.publicKey).toString('base64');
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    writePrivateFile(keyPath, formatRootKey(root), { replace: false });
    writeFileSync(publicPath, formatPublicRoot(root.publicKey), {
      flag: 'wx',
      mode: 0o644,
    });
  } catch (error) {
    if (error instanceof Error && error.name === 'ArcticError') throw error;
    const path = errorCode(error) === 'EEXIST' ? publicPath : directory;
    throw new Failure(EXIT.general, `cannot write ${path}: ${systemReason(error)}.`, [], { cause: error });
  }
  await context.output.fields({ root_key: keyPath, root_pub: publicPath, public_key: publicKey }, [
    ['Root Key', `${keyPath} (keep it secret)`],
    ['Root Public Key', publicPath],
  ]);
  context.terminal.note(
    `Copy ${publicPath} to /etc/arctic/trust-roots/ on every host before you bootstrap that host.`,
  );
  return EXIT.success;
};

/** Milliseconds since the epoch of a date, a time, or a distance from now. @throws Failure (usage) */
export function parseExpiry(text: string, now: number): number {
  const distance = durationOf(text);
  if (distance !== undefined) return now + distance;
  const named = calendarSpan(text);
  if (named === undefined)
    throw usageFailure(
      `--expires must be a date such as 2027-12-31 or a time from now such as 90d, not '${text}'.`,
    );
  // The day named is the last on which the license holds.
  return Math.floor(named.last / 1_000) * 1_000;
}

/** Twenty years, and room for any fleet with a service each way. A new license needs the root key, which is kept offline. */
export const DEFAULT_TERMS = { expires: '7305d', 'max-nodes': 1_000, 'max-services': 2_000 } as const;

function readRoot(path: string, warn: (text: string) => void) {
  let text: string;
  try {
    text = readBounded(path).toString();
  } catch (error) {
    throw usageFailure(`cannot read the license root ${path}: ${systemReason(error)}.`);
  }
  const root = parseRootKey(text, path);
  const exposed = exposure(path);
  if (exposed !== undefined) warn(`Warning: ${exposed}`);
  return root;
}

export const issue: Run = async (context, input) => {
  const root = readRoot(input.requiredText('root'), (text) => context.terminal.note(text));
  const customer = input.requiredText('customer');
  const now = context.clock.now();
  const license = issueLicense(
    root,
    {
      customerId: customer.startsWith('cust_') ? customer : `cust_${customer}`,
      maxNodes: input.number('max-nodes') ?? DEFAULT_TERMS['max-nodes'],
      maxServices: input.number('max-services') ?? DEFAULT_TERMS['max-services'],
      features: input.list('features') ?? [],
      expiresAt: parseExpiry(input.text('expires') ?? DEFAULT_TERMS.expires, now),
    },
    { clock: context.clock, ids: createIds({ clock: context.clock, random }) },
  );
  // A license is a JSON document; the table form of one would be of no use to anybody.
  await context.output.either(license, () => `${JSON.stringify(license, null, 2)}\n`);
  return EXIT.success;
};
