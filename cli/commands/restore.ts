import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { isAbsolute, join, resolve } from 'node:path';
import { isInContainer } from '../../src/health/volume.ts';
import { readPeerKey } from '../../src/identity/peer-key.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Run } from '../command.ts';
import { readAgentSettings, urlHere } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { configurationFailure, Failure, toFailure } from '../failure.ts';
import { openBackup, putInPlace, scratchPlace, stage } from '../files/backup-archive.ts';
import { markBackup } from '../files/backup-mark.ts';
import { type Occupant, planRestoration, writeRestoration } from '../files/restored-settings.ts';
import { temporarily } from '../files/temporary.ts';
import { fold } from '../output/output.ts';
import { percent, withProgress } from '../output/progress.ts';
import { printable } from '../output/terminal.ts';
import { thisHostText } from '../parse/named-host.ts';
import { untilTrue } from '../setup/background.ts';
import { answers } from '../setup/carry-out.ts';
import { systemctl, unitIsActive } from '../setup/install.ts';
import { signInAfterRestore, startRestoredUnit } from '../setup/restored-host.ts';
import { systemdRuns } from '../setup/systemd.ts';
import { UNIT_NAME } from '../setup/unit.ts';

const START_LIMIT_MS = 30_000;

/**
 * Runs this while nothing has the log open, so with the unit stopped. The unit starts again also when this fails: a host
 * whose backup cannot be restored still has its log.
 */
async function withUnitStopped(context: Context, run: () => void): Promise<boolean> {
  const wasActive = await unitIsActive();
  try {
    if (wasActive) await systemctl('stop', UNIT_NAME);
    run();
  } catch (error) {
    if (wasActive)
      await systemctl('start', UNIT_NAME).catch((again: unknown) =>
        context.terminal.note(`Warning: ${toFailure(again).message}`),
      );
    throw error;
  }
  if (wasActive) await systemctl('start', UNIT_NAME);
  return wasActive;
}

function startCommand(occupant: Occupant): string {
  if (systemdRuns()) return occupant === 'same' ? 'systemctl start arctic' : 'arctic agent install';
  return isInContainer() ? 'docker compose up -d' : 'arctic agent';
}

/**
 * Puts a backup in place of the event log. Everything is checked before anything is touched, and what was there is put
 * aside, not removed. A unit that runs is stopped for it and started again; another agent must be stopped by hand.
 */
export const restore: Run = async (context, input) => {
  const file = resolve(input.arg(0));
  const host = readAgentSettings(context.env);
  const { dataDir, configDir } = host;
  for (const warning of host.warnings) context.terminal.note(warning);
  if (!isAbsolute(dataDir) || !isAbsolute(configDir) || host.hidden)
    throw configurationFailure(host.fault ?? `the settings in ${host.file} are not usable.`);
  const logPath = join(dataDir, 'arctic.db');
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  const [
    { describeFault, verifyLog },
    { damaged },
    { lockLog },
    { openLogReader },
    { addressWarning, recordRestore },
    { takeBack },
  ] = await Promise.all([
    import('../../events/proof/verify.ts'),
    import('../../events/log/errors.ts'),
    import('../../events/log/lock.ts'),
    import('../../events/log/log.ts'),
    import('../files/restored-log.ts'),
    import('../../src/identity/take-back.ts'),
  ]);
  const work = mkdtempSync(join(scratchPlace(dataDir), '.restore-'));
  return temporarily(work, async () => {
    const manifest = await withProgress(context, 'unpacking the backup', () => openBackup(file, work));
    const path = join(work, 'arctic.db');
    const { fault } = await withProgress(context, 'verifying', (report) =>
      verifyLog({ path, onProgress: (position) => report(`verifying: ${percent(position, manifest.head)}`) }),
    );
    if (fault !== undefined) throw damaged(path, describeFault(fault), fault.position);
    const log = openLogReader({ path });
    const { origin, head } = log;
    log.close();
    const key = readPeerKey(join(work, 'peer.key'));
    if (key?.peerId !== origin)
      throw new Failure(EXIT.general, `${file} holds the log of ${origin} with the key of another peer.`);
    const own = existsSync(join(dataDir, 'peer.key')) ? readPeerKey(join(dataDir, 'peer.key')) : undefined;
    const occupant = own === undefined ? 'none' : own.peerId === origin ? 'same' : 'other';
    const restoration = planRestoration(work, host, context.env, occupant);
    const foreign = {
      same: '',
      other: ' The backup belongs to a different peer, which must not be running anywhere else.',
      none: ' Make sure that the host that made the backup is no longer running.',
    }[occupant];
    await context.confirm(
      `Replace the event log of ${await thisHostText(context)} with the backup of ${manifest.created_at} (${origin}, ${head} events)?${foreign}`,
    );
    const aside = join(
      dataDir,
      `before-restore-${new Date(context.clock.now()).toISOString().replaceAll(/[:.]/g, '-')}`,
    );
    const address = await recordRestore(path, key, manifest.created_at, context.clock, occupant === 'none');
    const wasActive = await withUnitStopped(context, () => {
      takeBack(host);
      // Held while files change places: an agent that is started meanwhile must not see half of it.
      const lock = lockLog(logPath);
      const staged = mkdtempSync(join(dataDir, '.restore-'));
      try {
        // Copying and writing the settings can fail, so they come before the renames.
        stage(work, staged);
        writeRestoration(restoration, configDir, aside);
        putInPlace(staged, dataDir, aside);
        markBackup(dataDir, origin);
      } finally {
        rmSync(staged, { recursive: true });
        lock.release();
      }
    });
    // The backup may have brought its own settings.
    const restored = readAgentSettings(context.env);
    const warning = await addressWarning(restored, address);
    if (warning !== undefined) context.terminal.note(warning);
    const note = (text: string) => context.terminal.note(fold(printable(text), context.output.width));
    for (const text of restoration.notes) note(`Note: ${text}`);
    // An agent with a CONFIG_DIR in its environment is started by hand.
    const starts =
      !wasActive &&
      occupant !== 'same' &&
      systemdRuns() &&
      (input.toggle('unit') ?? !context.env['CONFIG_DIR']);
    if (starts) await startRestoredUnit(context);
    const url = urlHere(restored.settings);
    if (wasActive || starts) {
      const client = await context.clientFor(url);
      await untilTrue('the agent does not start', START_LIMIT_MS, () => answers(client));
    }
    const idle = `not running; start it with '${startCommand(occupant)}'`;
    const kept = existsSync(aside) ? aside : null;
    await context.output.fields(
      { restored: file, peer_id: origin, head, created_at: manifest.created_at, aside: kept },
      [
        ['Restored', file],
        ['Peer', origin],
        ['Events', String(head)],
        ['Put aside', kept ?? 'nothing was there'],
        ['Agent', wasActive ? 'stopped and started again' : starts ? 'started, and enabled at boot' : idle],
      ],
    );
    note(
      "This host is read-only until it has fetched its missing events from the other members. 'arctic status' lists the members that have not responded. If they are permanently gone, run 'arctic cluster resume'.",
    );
    if (occupant !== 'same' && address !== undefined)
      note(await signInAfterRestore({ context, url, configDir }, wasActive || starts));
    return EXIT.success;
  });
};
