/** The operator of a lab whose first agent is the head office, `hq`. */
import { onceSettled, operatorEnvironment } from '../../lab/agent.ts';
import type { Lab, LabAgent } from '../../lab/lab.ts';

export const LIMIT_MS = 300_000;

export function operatorOf(lab: Lab) {
  /** Gives the command's output, and throws if it fails. */
  async function arctic(
    { host, dataDir, configDir }: LabAgent,
    line: string,
    mayFail = false,
  ): Promise<string> {
    const env = { ...operatorEnvironment(host), DATA_DIR: dataDir, CONFIG_DIR: configDir };
    const options = { env, timeout: LIMIT_MS, check: false };
    const { code, stdout, stderr } = await onceSettled(
      () => lab.cli(host.name, line.split(' '), options),
      (result) => result.stderr,
    );
    if (code !== 0 && !mayFail)
      throw new Error(`${host.name}: arctic ${line}: exit code ${code}\n${stdout}${stderr}`);
    return stdout;
  }
  async function join(hub: LabAgent, agent: LabAgent): Promise<LabAgent> {
    const [token] = /sec_\S+/.exec(await arctic(hub, 'peers invite')) ?? [];
    await arctic(agent, `setup --unattended --no-unit --name ${agent.host.name} --join ${token}`);
    return agent;
  }
  return {
    arctic,
    join,
    found: (hub: LabAgent) => arctic(hub, 'setup --unattended --no-unit --name hq --connect-sites'),
    async addStandby(hub: LabAgent, agent: LabAgent): Promise<void> {
      await join(hub, agent);
      await arctic(hub, `peers update ${agent.host.name} --role full`);
      await arctic(hub, `sites connect --standby-hub ${agent.host.name}`);
    },
  };
}
