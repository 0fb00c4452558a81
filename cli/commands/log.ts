import { join } from 'node:path';
import type { Verification } from '../../events/proof/verification.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Run } from '../command.ts';
import { readAgentSettings } from '../config/agent-settings.ts';
import { withProgress } from '../output/progress.ts';

const plain = (path: string, peer: string, found: Verification) => ({
  path,
  peer_id: peer,
  scope: 'full',
  ok: true,
  events: found.events,
  transactions: found.transactions,
  checkpoints: found.checkpoints,
  chains: found.chains.map(({ origin, stream, seq, hash }) => ({ origin, stream, seq, hash })),
  key_conflicts: found.keyConflicts.map(({ peerId, position, publicKey }) => ({
    peer_id: peerId,
    position,
    public_key: publicKey,
  })),
});

/** `arctic log verify`: needs no agent, and does no harm to one that runs. Exit code 3 when the log does not verify. */
export const verify: Run = async (context, input) => {
  const path = input.text('db') ?? join(readAgentSettings(context.env).dataDir, 'arctic.db');
  const [{ openLogReader }, { describeFault, verifyLog }, { damaged }] = await Promise.all([
    import('../../events/log/log.ts'),
    import('../../events/proof/verify.ts'),
    import('../../events/log/errors.ts'),
  ]);
  if (!input.flag('full')) {
    const log = openLogReader({ path, verify: 'tail' });
    const { head, origin } = log;
    log.close();
    await context.output.either({ path, peer_id: origin, scope: 'tail', ok: true, events: head }, () =>
      [
        `${path} (${origin}) verifies: the newest events, each peer's latest signature, and all checkpoints are intact.\n`,
        `${head} events are in the log. To check all of them, add --full.\n`,
      ].join(''),
    );
    return EXIT.success;
  }
  const found = await withProgress(context, 'verifying', (report) =>
    verifyLog({ path, onProgress: (position) => report(`${position} events verified`) }),
  );
  const { fault } = found;
  if (fault !== undefined) {
    const { position = null, id = null, origin = null, stream = null, seq = null, reason } = fault;
    if (context.output.format !== 'table')
      await context.output.either(
        { path, scope: 'full', ok: false, position, id, origin, stream, seq, reason },
        () => '',
      );
    throw damaged(path, describeFault(fault), fault.position);
  }
  const log = openLogReader({ path });
  const peer = log.origin;
  log.close();
  await context.output.either(plain(path, peer, found), () =>
    [
      `${path} (${peer}) verifies: ${found.events} events in ${found.chains.length} chains, ` +
        `${found.transactions} signatures, ${found.checkpoints} checkpoints.\n`,
    ].join(''),
  );
  for (const { peerId, position } of found.keyConflicts)
    context.terminal.note(
      `Warning: the event at position ${position} records the wrong public key for the new member ${peerId}. That peer signs its events with a different key.`,
    );
  return EXIT.success;
};
