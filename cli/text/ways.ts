/** The ways between branches, in `status` and `sites get`. */
import type { Static } from 'typebox';
import type { PairWays } from '../../src/api/schemas/site-ways.ts';
import type { Immutable } from '../answers.ts';
import type { Section } from '../status/screen.ts';
import { millisecondsText } from './figures.ts';

type Pair = Immutable<Static<typeof PairWays>[number]>;

/** The reasons of a pair that has not looked for a path. */
const UNTRIED = ['quiet', 'off', 'apart'];
const MAX_PAIRS = 4;

export function pairText({ sites, text, rtt_ms, loss, hub_rtt_ms }: Pair): string {
  const figures = [
    millisecondsText(rtt_ms),
    ...(loss ? [`${Math.ceil(100 * loss)}% loss`] : []),
    ...(hub_rtt_ms === null ? [] : [`hub ${millisecondsText(hub_rtt_ms)}`]),
  ];
  return `${sites.join(' to ')} ${text}${rtt_ms === null ? '' : ` (${figures.join(', ')})`}`;
}

/** The pairs on the hub have half of the lines, because only they may need an operator. */
export function waySections(ways: readonly Pair[] = [], details: boolean): readonly Section[] {
  const shown = ways.filter(({ reason }) => details || !UNTRIED.includes(reason));
  if (shown.length === 0) return [];
  const { direct = [], hub = [] } = Object.groupBy(shown, ({ way }) => way);
  const first = direct.slice(0, MAX_PAIRS - Math.min(hub.length, MAX_PAIRS / 2));
  return [
    {
      title: `Direct paths (${direct.length} in use)`,
      entries: (details ? shown : [...first, ...hub].slice(0, MAX_PAIRS)).map(pairText),
      count: shown.length,
      more: 'status --details',
    },
  ];
}
