/** An auditor checks the history of each host, with the other hosts as its witnesses. */
import { join } from 'node:path';
import { isoTime } from '../../../events/time/hlc.ts';
import type { Cluster } from './cluster.ts';
import { SITES, type Site } from './plan.ts';
import type { Story } from './story.ts';

interface Verdict {
  readonly faults: readonly { readonly what: string }[];
  readonly losses?: readonly unknown[];
}

/** A host without a loss proves its whole history. One that went back proves the time since, and has recorded no other loss. */
export async function unprovenHistories({ lab, call, arctic }: Cluster, story: Story): Promise<string[]> {
  const identityOf = (site: Site) => call<{ public_key: string }>(site, 'GET', '/v1/cluster/identity');
  const keys = (await Promise.all(SITES.map(identityOf))).map(({ public_key }) => public_key).join();
  const wrong: string[] = [];
  for (const site of SITES) {
    const file = join(lab.directory, `history-${site}.jsonl`);
    async function audit(...flags: string[]): Promise<Verdict> {
      const written = await arctic(site, 'audit', 'export', '--with-witnesses', '--file', file, ...flags);
      if (written.code !== 0) return { faults: [{ what: written.stderr }] };
      const count = site === 'hq' ? String(SITES.length - 1) : '1';
      return JSON.parse(
        (await arctic(site, 'audit', 'verify', file, '--root-key', keys, '--witnesses', count, '--json'))
          .stdout,
      );
    }
    const whole = await audit();
    const { losses = [] } = whole;
    const { faults } = losses.length === 0 ? whole : await audit('--since', isoTime(story.ended));
    wrong.push(...faults.map(({ what }) => `${site}: ${what}`));
    // The rewind that ends a fork is one more return.
    const returns = story.effects.filter(({ effect }) => [`lost ${site}`, `forked ${site}`].includes(effect));
    if (losses.length > returns.length)
      wrong.push(`${site} records ${losses.length} losses after ${returns.length} returns`);
    if (losses.length > 0 && whole.faults.length === 0)
      wrong.push(`the witnesses of ${site} pass a history with a loss`);
  }
  return wrong;
}
