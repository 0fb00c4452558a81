/** The answers of agents as data, so that no test depends on a sentence. */
import type { ExecResult } from '../../../ops/lab/lab.ts';
import type { Finding } from '../../../src/health/contract.ts';
import { callerOf, eventually, type Member } from './cluster.ts';

export const read = async (member: Member, path: string) => JSON.parse(await callerOf(member)('GET', path));

/** Runs a command with `--json`, whatever its exit code. */
export async function jsonOf(arctic: (...argv: string[]) => Promise<ExecResult>, ...argv: string[]) {
  const { code, stdout, stderr } = await arctic(...argv, '--json');
  if (stdout === '') throw new Error(`arctic ${argv.join(' ')} ended with ${code}: ${stderr}`);
  return JSON.parse(stdout);
}

/** The findings of `doctor` with this code. It costs a CPU second, so ask `conditionsOf` if the agent has the facts. */
export const findingsOf = async (arctic: Parameters<typeof jsonOf>[0], code: string): Promise<Finding[]> =>
  (await jsonOf(arctic, 'doctor')).findings.filter((one: Finding) => one.code === code);

export const conditionsOf = async (member: Member, code: string): Promise<Finding[]> =>
  (await read(member, '/v1/cluster/status')).conditions.filter((one: Finding) => one.code === code);

/** Waits for a condition. `naming`: an address or another value that its text must contain. */
export const raised = (member: Member, code: string, naming = ''): Promise<Finding> =>
  eventually(
    `${member.agent.host.name} reports ${code} ${naming}`,
    async () => (await conditionsOf(member, code)).find(({ text }) => text.includes(naming)),
    60_000,
  );
