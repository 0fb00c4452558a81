import { evaluate } from '../health/evaluate.ts';
import type { KernelFacts } from '../health/facts.ts';
import type { Kernel } from '../kernel/contract.ts';
import type { Settings } from '../settings.ts';
import { systemClock } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { defaultInterface } from './address.ts';
import { kernelFactsOf } from './inspection.ts';
import type { HostSnapshot } from './snapshot.ts';

/**
 * What this kernel can do and what else runs on it, each lack as a line of the log. Refuses a kernel without
 * TPROXY, `socket` or `fib`, and a host whose iptables-legacy rules stand where ours have to. Throws ArcticError UNAVAILABLE.
 */
export async function judgeKernel(
  settings: Settings,
  kernel: Kernel,
  snapshot: HostSnapshot,
  logger: { warn(fields: object, text: string): void },
): Promise<KernelFacts> {
  const features = await kernel.features();
  if (!features.tproxy)
    throw new ArcticError(
      'UNAVAILABLE',
      'this kernel cannot redirect TCP (no TPROXY); load the module nft_tproxy or use a kernel with CONFIG_NFT_TPROXY.',
    );
  const wanted = settings.parentInterface ?? defaultInterface(snapshot);
  const facts = kernelFactsOf(features, {
    nftables: true,
    parentInterface: snapshot.links.find((link) => link.name === wanted)?.name,
    closedInputs: [],
    obstacles: [],
  });
  const { findings } = evaluate({ now: systemClock.now(), kernel: facts });
  const refused = findings.find(
    ({ code }) => code === 'kernel-no-expression' || (code === 'host-xtables' && !settings.allowXtables),
  );
  if (refused !== undefined) throw new ArcticError('UNAVAILABLE', `${refused.text} ${refused.remedy}`);
  for (const { code, text, remedy } of findings) logger.warn({ code, remedy }, text);
  return settings.allowXtables ? { ...facts, xtables: [] } : facts;
}
