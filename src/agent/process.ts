/** The agent as a process: what `arctic agent` runs, until systemd or the operator ends it. */
import { setTimeout as sleep } from 'node:timers/promises';
import closeWithGrace from 'close-with-grace';
import type { Logger } from 'pino';
import { mayPass } from '../host/requirements.ts';
import { loadFault } from '../installation.ts';
import { loadAddon } from '../native/addon.ts';
import { readSettings } from '../settings.ts';
import { ArcticError, EXIT } from '../vocabulary/errors.ts';
import type { RunningAgent, StartOptions } from './agent.ts';
import { type DescriptorStore, openDescriptorStore } from './descriptor-store.ts';
import { boundHeapGrowth, returnFreedMemory } from './heap.ts';
import { createLogger, PRIORITY, writesToJournal } from './logging.ts';
import { LINUX } from './platform.ts';
import { startRuns } from './runs.ts';
import { reportToSystemd } from './systemd-notify.ts';

/** Between two starts where the first was refused for what may pass. The unit gives up after five ends in ten seconds. */
const PAUSE_MS = 10_000;
/** A handler would return to the faulting instruction, so the process would spin instead of ending. */
const FAULTS: closeWithGrace.Signals[] = ['SIGSEGV', 'SIGBUS', 'SIGILL', 'SIGFPE'];

/** With the 20 s of a stop, it stays below the unit's TimeoutStopSec. */
const START_GRACE_MS = 8_000;

/**
 * Holds SIGTERM back while the agent starts. Its default would end the process like a crash, and reset the connections that the
 * last agent handed over. The result ends the hold, and sends the signal again if one came.
 */
function holdTermination(): () => void {
  let timer: NodeJS.Timeout | undefined;
  const hold = (): void => {
    timer ??= setTimeout(release, START_GRACE_MS);
  };
  function release(): void {
    process.off('SIGTERM', hold);
    if (timer === undefined) return;
    clearTimeout(timer);
    timer = undefined;
    process.kill(process.pid, 'SIGTERM');
  }
  process.on('SIGTERM', hold);
  return release;
}

/**
 * Runs the agent until SIGTERM or SIGINT. Returns the exit code. A refusal at start is one line on
 * stderr and exit code 3, so that systemd does not try again what cannot succeed; for what may pass it is 1, after a pause.
 */
export async function runAgent(
  env: Readonly<Record<string, string | undefined>>,
  options: StartOptions = {},
): Promise<number> {
  const releaseTermination = holdTermination();
  // What `ss -tlnp` and `ps` show.
  process.title = 'arctic';
  boundHeapGrowth();
  const journal = writesToJournal(env);
  const fail = (text: string) =>
    process.stderr.write(`${`Error: ${text}`.replace(/^/gm, journal ? PRIORITY.error : '')}\n`);
  let agent: RunningAgent;
  let logger: Logger;
  let store: DescriptorStore | undefined;
  try {
    // First, so that stored connections end with a start that fails.
    store = await openDescriptorStore(loadAddon(), env, process.pid);
    const settings = readSettings(env);
    logger = createLogger({
      level: settings.logLevel,
      format: settings.logFormat,
      stream: process.stderr,
      journal,
    });
    agent = await startRuns(LINUX, settings, logger, { ...options, store });
  } catch (error) {
    store?.closeUnclaimed();
    releaseTermination();
    // The command line explains a broken installation.
    if (loadFault(error) !== undefined) throw error;
    if (error instanceof ArcticError) {
      fail(error.message);
      if (!mayPass(error)) return EXIT.configuration;
      await sleep(PAUSE_MS);
      return EXIT.general;
    }
    const text = error instanceof Error ? error.message : String(error);
    fail(`the agent could not start: ${text}`);
    return EXIT.general;
  }
  returnFreedMemory(loadAddon());
  reportToSystemd(loadAddon(), env);
  return new Promise((resolve) => {
    const handler = closeWithGrace(
      { delay: 20_000, logger: false, skip: FAULTS },
      async ({ signal, err }) => {
        if (err !== undefined) logger.fatal({ err }, 'unhandled error');
        await agent.stop(signal ?? err?.message ?? 'asked to stop');
        process.exitCode = err === undefined ? EXIT.success : EXIT.general;
        handler.uninstall();
        resolve(err === undefined ? EXIT.success : EXIT.general);
      },
    );
    releaseTermination();
  });
}
