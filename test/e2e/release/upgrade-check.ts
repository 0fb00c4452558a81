import type { Lab } from '../../../ops/lab/lab.ts';
import type { Member } from '../scenes/cluster.ts';

// The command itself would install systemd units on this machine.
const CHECK = `
import { inspectOldDefaults } from './src/host/inspection.ts';
import { readAgentSettings } from './cli/config/agent-settings.ts';
import { requireChosenDefaults } from './cli/setup/old-defaults.ts';
await requireChosenDefaults('2.0.0', readAgentSettings(process.env), inspectOldDefaults).catch(({ message }) => console.log(message));`;

/** The refusal of the check before the upgrade, or an empty text. */
export async function checkUpgrade(lab: Lab, { agent }: Member): Promise<string> {
  const env = { DATA_DIR: agent.dataDir, CONFIG_DIR: agent.configDir };
  const argv = [process.execPath, '--import=tsx', '--input-type=module', '-e', CHECK];
  return (await lab.exec(agent.host.name, argv, { env, cwd: process.cwd(), timeout: 90_000 })).stdout;
}
