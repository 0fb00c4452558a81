/** The sites in `status` and `doctor`. */
import type { SiteState } from '../../projections/verdict/site-states.ts';
import { countsText, illFirst } from '../../projections/verdict/site-text.ts';
import { listText } from '../../projections/verdict/story-text.ts';
import type { Column, Output } from '../output/output.ts';
import { millisecondsText, rateText } from './figures.ts';
import { entry } from './story.ts';

const ROLES = { hub: ' (hub)', standby_hub: ' (standby)', branch: '' } as const;
const MAX_ROWS = 8;

/** One line for each state that is a fault: `oslo and rome: down`. */
export function illLines(sites: readonly SiteState[], maxNames: number): readonly string[] {
  const ill = illFirst(sites).filter(({ state }) => state !== 'connected' && state !== 'waiting');
  return [...Map.groupBy(ill, ({ text }) => text)].map(([text, all]) => {
    const names = all.map(({ name }) => name);
    return `${listText(names, maxNames)}: ${text}`;
  });
}

function siteColumns(sites: readonly SiteState[], now: number): readonly Column<SiteState>[] {
  const gateway: Column<SiteState> = {
    title: 'ACTIVE',
    dispensable: 3,
    value: ({ gateways }) =>
      (gateways.length > 1 && gateways.find(({ is_active }) => is_active)?.name) || '-',
  };
  return [
    { title: 'SITE', value: ({ name, role }) => name + ROLES[role] },
    {
      title: 'STATE',
      value: ({ text, since }) =>
        since === null ? text : `${text} for ${millisecondsText(Math.max(1_000, now - Date.parse(since)))}`,
      paint: (text, style) =>
        text === 'connected'
          ? style.green(text)
          : text.startsWith('waits')
            ? style.dim(text)
            : / for /.test(text)
              ? style.red(text)
              : style.yellow(text),
    },
    ...(sites.some(({ gateways }) => gateways.length > 1) ? [gateway] : []),
    { title: 'PATH', value: ({ path }) => path ?? '-', shrinkTo: 16 },
    { title: 'RTT', align: 'right', dispensable: 1, value: ({ rtt_ms }) => millisecondsText(rtt_ms) },
    {
      title: 'TRAFFIC',
      align: 'right',
      dispensable: 2,
      value: ({ bits_per_second: rate }) => (rate === null ? '-' : rateText(rate)),
    },
  ];
}

/** The last line counts the rest. */
export function siteTable(
  sites: readonly SiteState[],
  output: Output,
  { details, now }: { readonly details: boolean; readonly now: number },
): string {
  const all = illFirst(sites);
  const count = details ? all.length : MAX_ROWS;
  const [shown, rest] = [all.slice(0, count), all.slice(count)];
  const more = `${rest.length} more in 'arctic status --details': ${countsText(rest)}`;
  return [
    output.renderTable(shown, siteColumns(shown, now)).trimEnd(),
    ...(rest.length === 0 ? [] : [output.style.dim(entry(more, output.columns, ''))]),
  ].join('\n');
}
