/** Replaces the running agent with this program, and brings the previous one back if the new one does not become ready. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readPeerKey } from '../../src/identity/peer-key.ts';
import { loadTrustRoots } from '../../src/identity/trust-roots.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { readAgentSettings, urlHere } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { configurationFailure, Failure, toFailure } from '../failure.ts';
import { putFile, readIfThere, remove, type Step } from './files.ts';
import { installUnit, lastRefusal, systemctl, unitIsActive, unitProperty } from './install.ts';
import { runProgram } from './systemd.ts';
import { GUARD_UNIT_PATH, programOfUnit, UNIT_NAME, UNIT_PATH } from './unit.ts';

/** A restart takes one to four seconds. */
const START_LIMIT_MS = 20_000;
/** A new version may replay the whole log, at 10 s for a million events. This allows five times that. */
const MS_PER_EVENT = 0.05;
/** The new agent must also survive its first reconcile passes. */
const SETTLE_MS = 3_000;
const ANSWER_LIMIT_MS = 5_000;
const POLL_MS = 250;

const HEALTH = { silent: 0, alive: 1, ready: 2 } as const;

/** Reads the agent's log, key and trust roots without changing them. Returns the number of events. @throws Failure */
export async function requireReadableData(version: string): Promise<number> {
  const { dataDir, configDir } = readAgentSettings({});
  const path = join(dataDir, 'arctic.db');
  if (!existsSync(path)) return 0;
  const { openLogReader } = await import('../../events/log/log.ts');
  try {
    const key = join(dataDir, 'peer.key');
    if (readPeerKey(key) === undefined) throw new Error(`${key} is missing`);
    loadTrustRoots(join(configDir, 'trust-roots'));
    const log = openLogReader({ path, verify: 'tail' });
    const { head } = log;
    log.close();
    return head;
  } catch (error) {
    const reason = toFailure(error).message.replace(/\.$/, '');
    throw configurationFailure(
      `${version} cannot read this host's data: ${reason}. The agent was not stopped.`,
    );
  }
}

async function askHealth(context: Context): Promise<number> {
  try {
    const url = urlHere(readAgentSettings({}).settings);
    const client = await context.clientFor(url, { clusters: {}, preferences: {} });
    const asked = client.call('GET', '/readyz', { open: true, accept: [503] });
    const health = asked.then(({ status }) => (status === 200 ? HEALTH.ready : HEALTH.alive));
    return await Promise.race([health, sleep(ANSWER_LIMIT_MS, HEALTH.silent, { ref: false })]);
  } catch {
    return HEALTH.silent;
  }
}

/** Restarts the unit. Returns why its agent did not reach the wanted health, or undefined if it did. */
async function restart(context: Context, wanted: number, limitMs: number): Promise<string | undefined> {
  await runProgram('systemctl', ['daemon-reload']);
  await runProgram('systemctl', ['reset-failed', UNIT_NAME]);
  const deadline = performance.now() + limitMs;
  const late = `it timed out after ${Math.round(limitMs / 1_000)} s`;
  const { code, output } = await runProgram('systemctl', ['restart', UNIT_NAME], { timeoutMs: limitMs });
  if (code !== 0) return (await lastRefusal()) ?? (output.split('\n')[0] || late);
  const settled = performance.now() + SETTLE_MS;
  const pid = await unitProperty('MainPID');
  for (;;) {
    await sleep(POLL_MS);
    if (pid === '0' || (await unitProperty('MainPID')) !== pid) return 'it exited just after it started';
    if (performance.now() < settled) continue;
    if ((await askHealth(context)) >= wanted) return undefined;
    if (performance.now() > deadline) return late;
  }
}

/** A hung agent would delay an ordinary stop by TimeoutStopSec=. */
async function killAgent(): Promise<void> {
  await systemctl('stop', '--no-block', UNIT_NAME);
  await runProgram('systemctl', ['kill', '--signal=SIGKILL', UNIT_NAME]);
  await systemctl('stop', UNIT_NAME);
}

/**
 * The new agent must become as healthy as the previous one was.
 * @throws Failure (configuration) if the previous agent runs again; (general) if it does not
 */
export async function switchAgent(context: Context, events: number): Promise<readonly Step[]> {
  const limitMs = Math.ceil(START_LIMIT_MS + events * MS_PER_EVENT);
  const before = {
    units: [UNIT_PATH, GUARD_UNIT_PATH].map((path) => ({ path, text: readIfThere(path) })),
    program: programOfUnit(),
    active: await unitIsActive(),
    health: await askHealth(context),
  };
  const steps = installUnit({ root: '', settings: {} });
  const reason = await restart(context, before.health, limitMs);
  if (reason === undefined) return steps;

  const failure = (exit: number, outcome: string) =>
    new Failure(
      exit,
      `the agent ${context.version} did not become ready: ${reason.replace(/\.$/, '')}. ${outcome} See 'journalctl -u arctic -n 50'.`,
    );
  const inPlace = programOfUnit() === before.program;
  if (inPlace && context.env['DPKG_MAINTSCRIPT_PACKAGE'] === undefined)
    throw failure(
      EXIT.general,
      'The upgrade cannot be rolled back, because the new version is in the same directory as the old one.',
    );
  await killAgent();
  for (const { path, text } of before.units) {
    if (text === undefined) remove(path);
    else putFile(path, text, 0o644);
  }
  await systemctl('daemon-reload');
  if (inPlace) throw failure(EXIT.general, 'dpkg now restores the previous version.');
  if (!before.active) throw failure(EXIT.general, 'The systemd unit is unchanged, and no agent is running.');
  const again = await restart(context, before.health, limitMs);
  if (again === undefined)
    throw failure(EXIT.configuration, `The previous agent is running again (${before.program}).`);
  throw failure(EXIT.general, `The previous agent did not become ready either: ${again.replace(/\.$/, '')}.`);
}
