/** `arctic setup --foreground`, the command of a container: it sets the host up at the first start, and runs the agent at each. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Run } from '../command.ts';
import { runInForeground } from '../commands/agent.ts';
import { setup } from '../commands/setup.ts';
import { readAgentSettings, requireAgentSettings } from '../config/agent-settings.ts';
import { usageFailure } from '../failure.ts';
import { standingInLog } from './carry-out.ts';
import { stopBackgroundAgent } from './start-over.ts';
import { systemdRuns } from './systemd.ts';

export const setupOrForeground: Run = async (context, input) => {
  if (!input.flag('foreground')) return setup(context, input);
  if (input.toggle('unit') ?? systemdRuns())
    throw usageFailure(
      '--foreground runs the agent without the systemd unit. Add --no-unit to confirm that, or leave --foreground out.',
    );
  const { dataDir, configDir } = readAgentSettings(context.env);
  // An interrupted setup has left its answers.
  if (existsSync(join(configDir, 'setup.json')) || (await standingInLog(dataDir)) === undefined) {
    try {
      // A service that is not proved yet is no reason to leave the cluster, so the exit code does not count.
      await setup(context, input);
    } finally {
      await stopBackgroundAgent(dataDir);
    }
  }
  return runInForeground({ ...context.env, ...requireAgentSettings(context.env, context.terminal.note).env });
};
