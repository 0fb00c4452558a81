/** Runs the agent, and starts it again in the same process when gossip asks for a rewind of the log. */
import type { Logger } from 'pino';
import type { Cut } from '../../events/log/contract.ts';
import type { Settings } from '../settings.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { type RunningAgent, type StartOptions, startAgent } from './agent.ts';
import type { Platform } from './platform.ts';
import { asideOf, rewindLog } from './rewind.ts';

/** Lets the answer to the request leave first. */
const ANSWER_MS = 100;

/** A later start that fails is an unhandled error, which ends the process. */
export async function startRuns(
  platform: Platform,
  settings: Settings,
  logger: Logger,
  options: StartOptions,
): Promise<Pick<RunningAgent, 'stop'>> {
  let agent: RunningAgent | undefined;
  let rewinding: { readonly aside: string; readonly done: Promise<void> } | undefined;
  let isStopping = false;
  /** A failed rewind is not repeated, because each try interrupts the traffic. */
  let fault: string | undefined;

  async function restart(cut: Cut, aside: string): Promise<void> {
    await new Promise<void>((resolve) => platform.clock.after(ANSWER_MS, resolve));
    // The descriptor store returns connections only to a new process.
    await agent?.stop('the log is rewound', { handsOver: false });
    agent = undefined;
    try {
      await rewindLog(settings, cut, aside, platform);
      logger.warn(
        { origin: cut.origin, from_seq: cut.seq, aside },
        'dropped one history of a fork, and set the former log aside',
      );
    } catch (error) {
      fault = error instanceof Error ? error.message : String(error);
      logger.error({ reason: fault }, 'could not rewind the log; fix the cause, and restart the agent');
    }
    rewinding = undefined;
    if (isStopping) return;
    starting = startAgent(platform, settings, logger, { ...options, rewind });
    agent = await starting;
  }

  function rewind(cut: Cut): string {
    if (fault !== undefined)
      throw new ArcticError(
        'UNAVAILABLE',
        `the last rewind failed: ${fault}. Fix the cause, and restart the agent.`,
      );
    if (rewinding !== undefined) return rewinding.aside;
    const aside = asideOf(settings, platform.clock.now());
    rewinding = { aside, done: starting.then(() => restart(cut, aside)) };
    return aside;
  }

  let starting = startAgent(platform, settings, logger, { ...options, rewind });
  agent = await starting;
  return {
    async stop(reason) {
      isStopping = true;
      await Promise.allSettled([rewinding?.done, starting]);
      await agent?.stop(reason);
    },
  };
}
