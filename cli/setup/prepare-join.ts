/** The steps before setup's first question: it checks the host, and waits until a new host's token lets it join. */
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readAgentSettings, urlHere } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { parseJoin } from '../parse/invitation.ts';
import { awaitAdmission } from './admission.ts';
import { answers, standingInLog, standingOf } from './carry-out.ts';
import { checkHost } from './host-check.ts';
import { createClaimsReader } from './host-report.ts';
import { renewKeys } from './start-over.ts';
import type { World } from './world.ts';

/** A host that boots with its token in a file may be up before its line is. */
const LINE_TIMEOUT_MS = 120_000;
/** In CONFIG_DIR. ops/systemd/arctic-join.service joins with it. */
const BOOT_TOKEN = 'join.token';

async function readHost(context: Context) {
  const probe = await context.clientFor(urlHere(readAgentSettings(context.env).settings));
  const running = await answers(probe);
  const host = await checkHost(context, running);
  const standing = await (running ? standingOf(probe) : standingInLog(host.settings.dataDir));
  return { ...host, running, standing };
}

interface Options extends Pick<World, 'unit' | 'meet'> {
  readonly token: string | undefined;
  /** The token's file, if nobody is there to correct an address. */
  readonly file: string | undefined;
}

/** Gives the host as it is after the wait, and the token to join with. */
export async function prepareJoin(context: Context, { token, file = '-', unit, meet }: Options) {
  const host = await readHost(context);
  const { running, standing, settings } = host;
  const { address, secret } = parseJoin(token ?? '') ?? {};
  const isBootstrapped = standing !== undefined;
  if (!address || !secret || (isBootstrapped && standing.others !== 0)) return { host, given: token };

  // The wait or the new keys may change the interfaces and the agent.
  let isStale = false;
  function note(text: string): void {
    isStale = true;
    context.terminal.note(fold(printable(text), context.output.width));
  }
  const { configDir, dataDir, tls } = settings;
  function renew(): Promise<void> {
    isStale = true;
    return renewKeys(
      { context, configDir, dataDir, unit, did: (text) => note(`* ${text}`) },
      { isRunning: running, isBootstrapped, hasOwnCertificate: tls === undefined },
    );
  }
  const own = await awaitAdmission(
    {
      ...{ address, secret, isBootstrapped, path: join(configDir, 'admitted.token') },
      lineTimeoutMs: file === '-' ? 0 : LINE_TIMEOUT_MS,
    },
    {
      ...{ clock: context.clock, sleep, note, readClaims: createClaimsReader(), onAdmitted: renew },
      meet: (target) => meet(target, true),
    },
  );
  const isFirstBoot = own === secret && !isBootstrapped && resolve(file) === resolve(configDir, BOOT_TOKEN);
  if (isFirstBoot && (await meet({ address, secret })).welcome) await renew();
  return { host: isStale ? await readHost(context) : host, given: `${own}@${address}` };
}
