/**
 * Waits until a token lets this host join: for the line, and with a shared invitation for an operator. The host's own secret is
 * written only after the admission, so an image of a waiting host contains none.
 */
import { mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { createOwnSecret } from '../../src/identity/invitation.ts';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { hashSecret } from '../../src/identity/secrets.ts';
import { type Clock, systemRandom } from '../../src/vocabulary/clock.ts';
import { WAIT_POLL_MS } from '../../src/vocabulary/invitations.ts';
import { usageFailure } from '../failure.ts';
import { readIfThere } from './files.ts';
import type { Claims } from './host-report.ts';
import type { Meeting, Target } from './member.ts';

interface Options {
  readonly address: string;
  readonly secret: string;
  /** Keeps the host's own secret, so that an interrupted join needs no second admission. */
  readonly path: string;
  /** How long the member may be unreachable at first. A host that has begun to wait for an operator never gives up. */
  readonly lineTimeoutMs: number;
  /** Only such a host can be the one that has used its admission. */
  readonly isBootstrapped: boolean;
}

interface Deps {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly sleep: (ms: number) => Promise<unknown>;
  readonly meet: (target: Target) => Promise<Meeting>;
  readonly readClaims: () => Promise<Claims>;
  readonly note: (text: string) => void;
  /** Runs once for each admission, before the host can use it. */
  readonly onAdmitted: () => Promise<void>;
}

const isPassing = ({ fault }: Meeting): boolean => fault?.kind === 'address' || fault?.kind === 'busy';

/**
 * Gives the secret to join with. The caller meets the member again, and reports the fault of an ordinary invitation.
 * @throws Failure (usage) if a shared invitation ends while this host waits
 */
export async function awaitAdmission(
  { address, secret, path, lineTimeoutMs, isBootstrapped }: Options,
  { clock, sleep, meet, readClaims, note, onAdmitted }: Deps,
): Promise<string> {
  let said: string | undefined;
  function say(text: string): void {
    if (text !== said) note(text);
    said = text;
  }

  const deadline = clock.monotonic() + lineTimeoutMs;
  async function reach(presented: string): Promise<Meeting> {
    for (;;) {
      const meeting = await meet({ address, secret: presented });
      if (!isPassing(meeting) || clock.monotonic() >= deadline) return meeting;
      say(`Waiting for the cluster: ${meeting.fault?.text}`);
      await sleep(WAIT_POLL_MS);
    }
  }

  const [ofShared, kept] = (readIfThere(path) ?? '').split('\n');
  if (kept && ofShared === hashSecret(secret)) {
    const { kind } = (await reach(kept)).fault ?? {};
    if (kind === 'used' ? isBootstrapped : kind !== 'refused') return kept;
  }
  if ((await reach(secret)).fault?.kind !== 'shared') return secret;

  const own = createOwnSecret(secret, systemRandom);
  for (;;) {
    const meeting = await meet({
      address,
      secret,
      report: { secret_hash: hashSecret(own), ...(await readClaims()) },
    });
    const { ticket, fault } = meeting;
    if (ticket?.is_admitted) break;
    if (ticket === undefined && !isPassing(meeting))
      throw usageFailure(`this host cannot join: ${fault?.text}`);
    say(
      ticket
        ? `This host waits for admission. At the head office, run: arctic peers admit ${ticket.host_id} --site SITE`
        : `Waiting for the cluster: ${fault?.text}`,
    );
    await sleep(WAIT_POLL_MS);
  }
  await onAdmitted();
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writePrivateFile(path, `${hashSecret(secret)}\n${own}\n`, { replace: true });
  return own;
}
