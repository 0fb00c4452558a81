/**
 * Keeps the URL at which a peer answered before its address was changed, until a new one answers. A wrong address would otherwise
 * cut off the very host that has to receive the correction. The URL is stored, so it outlives a restart.
 */
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';

const keyOf = ({ peer }: Link): string => `gossip.former.${peer}`;

export function createFormerEndpoints({ log, report }: Pick<MachineDeps, 'log' | 'report'>) {
  function set(link: Link, endpoint: string | undefined): void {
    if (link.formerEndpoint === endpoint) return;
    link.formerEndpoint = endpoint;
    try {
      log.meta.set(keyOf(link), endpoint ?? '');
    } catch (error) {
      report('warn', "could not store a peer's former address", { peer: link.peer, reason: String(error) });
    }
  }

  return {
    load(link: Link): void {
      link.formerEndpoint = log.meta.get(keyOf(link)) || undefined;
    },
    /** `listed`: the peer's URLs after the change. */
    changed(link: Link, listed: readonly string[]): void {
      const worked = link.lastEndpoint ?? link.formerEndpoint;
      set(link, worked === undefined || listed.includes(worked) ? undefined : worked);
    },
    answered(link: Link, endpoint: string): void {
      if (endpoint !== link.formerEndpoint) set(link, undefined);
    },
  };
}

/** The former URL comes last, unless it has answered the last dial. */
export function withFormer(
  listed: readonly string[],
  { formerEndpoint: former, lastEndpoint, direct }: Link,
): readonly string[] {
  if (former === undefined || listed.includes(former)) return listed;
  return direct && lastEndpoint === former ? [former, ...listed] : [...listed, former];
}
