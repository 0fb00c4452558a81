import type { DesiredInterface } from '../../../projections/desired/contract.ts';
import { type ClaimRefusal, KernelError, type Rtnetlink } from '../../kernel/contract.ts';

/** The same refusal, with the device by its name: an operator knows no index. */
export async function explainDevice(error: unknown, rt: Pick<Rtnetlink, 'links'>): Promise<unknown> {
  if (!(error instanceof KernelError)) return error;
  const [numbered, index] = /device (\d+)/.exec(error.subject) ?? [];
  if (numbered === undefined) return error;
  const links = await rt.links().catch(() => []);
  const name = links.find((link) => link.index === Number(index))?.name;
  if (name === undefined) return error;
  const subject = error.subject.replace(numbered, `device ${name}`);
  return new KernelError(error.code, error.errno, subject, error.reason, error.path);
}

/** The interface works without: only another host with its address goes unseen. */
export function explainClaim(
  { name, ipv4_cidr }: Pick<DesiredInterface, 'name' | 'ipv4_cidr'>,
  { call, code }: Pick<ClaimRefusal, 'call' | 'code'>,
): string {
  const remedy = ['EAFNOSUPPORT', 'EPERM', 'EACCES'].includes(code)
    ? ": the agent's unit must allow AF_PACKET and CAP_NET_RAW, as the one that 'arctic agent install' writes does"
    : '';
  return `the agent cannot probe the network of ${name} for a duplicate of the address ${ipv4_cidr} (${call}: ${code})${remedy}`;
}
