import { worst } from '../../projections/verdict/incidents.ts';
import { traceFindings } from '../../projections/verdict/lost-sites.ts';
import { rosterOf } from '../../projections/verdict/roster.ts';
import type { SiteState } from '../../projections/verdict/site-states.ts';
import { listText } from '../../projections/verdict/story-text.ts';
import type { Area, Finding } from '../../src/health/contract.ts';
import { evaluate } from '../../src/health/evaluate.ts';
import type { Facts } from '../../src/health/facts.ts';
import { CONDITIONS } from '../../src/health/table.ts';
import { fold } from '../output/output.ts';
import type { Style } from '../output/style.ts';
import { printable } from '../output/terminal.ts';
import { stepLines } from '../text/steps.ts';

/** The order in which a cause comes before what it causes. */
const AREAS: readonly Area[] = [
  'host',
  'kernel',
  'settings',
  'installation',
  'ports',
  'database',
  'trust roots',
  'agent',
  'API',
  'projections',
  'bootstrap',
  'license',
  'clock',
  'peers',
  'reconcilers',
  'services',
  'drift',
];

export interface Traced extends Finding {
  /** The unreachable peer that explains it. */
  readonly lostPeer?: string | undefined;
  readonly isOfLostSite?: boolean;
}

export interface AreaReport {
  /** Only the text has `sites`. */
  readonly area: Area | 'sites';
  /** Lines about the whole area. */
  readonly lead?: readonly string[];
  readonly state: 'ok' | 'info' | 'warning' | 'critical' | 'not checked';
  readonly findings: readonly Traced[];
}

export interface Report {
  readonly status: 'ok' | 'warning' | 'critical';
  readonly areas: readonly AreaReport[];
  readonly findings: readonly Traced[];
  readonly gaps: readonly string[];
  /** The host that was examined, unless it is this one. */
  readonly farHost?: string;
  readonly sites?: readonly SiteState[] | undefined;
  /** The `gaps` in the return routes of the services between the sites. */
  readonly siteGaps?: readonly string[];
}

export const stateOf = (findings: readonly Finding[], otherwise: AreaReport['state']): AreaReport['state'] =>
  findings.length > 0 ? worst(findings.map(({ severity }) => severity)) : otherwise;

/** Judges the facts; what the agent reports about itself fills in what could not be judged from here. */
export function report(
  facts: Facts,
  reported: readonly Finding[],
  gaps: readonly string[],
  roster = rosterOf([], []),
  ofOthers: readonly Finding[] = [],
): Report {
  const { findings: own, judged, implied } = evaluate(facts);
  const all = [
    ...own.map((one) => ({ about: null, ...one })),
    ...reported.filter(({ code }) => !judged.has(code)),
    ...ofOthers,
  ];
  const findings = traceFindings(all, roster);
  const areas = AREAS.map((area): AreaReport => {
    const here = findings.filter((one) => one.area === area);
    const codes = CONDITIONS.filter((one) => one.area === area).map(({ code }) => code);
    const known = codes.some((code) => judged.has(code)) && !codes.some((code) => implied.has(code));
    return { area, state: stateOf(here, known ? 'ok' : 'not checked'), findings: here };
  });
  const severities = findings.map(({ severity }) => severity);
  return {
    status: severities.includes('critical') ? 'critical' : severities.includes('warning') ? 'warning' : 'ok',
    areas,
    findings,
    gaps,
  };
}

const LABELS = { critical: 'Critical', warning: 'Warning', info: 'Note' } as const;
const INDENT = '    ';

/** One entry for each kind. They end with their cause, so only a bypass keeps its command, which stops the plaintext. */
function consequenceLines(consequences: readonly Finding[], most: number, width: number): readonly string[] {
  const indent = `${INDENT}  `;
  return [...Map.groupBy(consequences, ({ code }) => code)].flatMap(([code, alike]) => {
    const others = alike.slice(1).flatMap(({ subject }) => subject ?? []);
    const also = others.length > 0 ? ` The same applies to ${listText(others)}.` : '';
    const steps =
      code === 'service-direct'
        ? alike.slice(0, most).flatMap((one) => one.steps.filter(({ command }) => command))
        : [];
    return [
      fold(printable(`As a result [${code}]: ${alike[0]?.text}${also}`), width, indent),
      ...(steps.length > 0 ? [stepLines(steps, width, indent)] : []),
    ];
  });
}

/** Keeps the first `most` findings of each condition: one lost exit is a finding for each of its services. */
function findingLines(
  findings: readonly Finding[],
  all: readonly Traced[],
  most: number,
  width: number,
  showAll: string,
): readonly string[] {
  const folded = (text: string) => fold(printable(text), width, INDENT);
  return [...Map.groupBy(findings, ({ code }) => code).values()].flatMap((alike) => {
    const lines = alike
      .slice(0, most)
      .flatMap(({ code, about, text, steps, severity }) => [
        folded(`${LABELS[severity]} [${code}]: ${text}`),
        ...consequenceLines(
          about && code === 'peer-unreachable' ? all.filter(({ lostPeer }) => lostPeer === about.id) : [],
          most,
          width,
        ),
        stepLines(steps, width, INDENT),
      ]);
    const more = alike.length - most;
    return more > 0 ? [...lines, folded(`And ${more} more of this kind; '${showAll}' shows all.`)] : lines;
  });
}

/** The report for a person: a line for each area, with its findings and their remedies below. */
export function renderReport(
  { areas, findings, gaps }: Report,
  style: Style,
  width: number,
  mostAlike = Number.POSITIVE_INFINITY,
): string {
  const paint = (state: AreaReport['state']): string => {
    if (state === 'ok') return style.green('ok');
    if (state === 'critical') return style.red('CRITICAL');
    if (state === 'warning') return style.yellow('WARNING');
    return state === 'info' ? 'ok' : style.dim('not checked');
  };
  const showAll = `arctic doctor ${areas.some(({ area }) => area === 'sites') ? '--details' : '| less'}`;
  // Another site's outage is no problem of this host, so it is neither ok nor a warning.
  const isNote = ({ area, state }: Pick<AreaReport, 'area' | 'state'>) =>
    area === 'sites' && state === 'info';
  const lines = areas.flatMap(({ area, state, lead = [], findings: here }) => [
    `${area.padEnd(14)}${isNote({ area, state }) ? 'note' : paint(state)}`,
    ...lead.map((line) => fold(printable(line), width, INDENT)),
    ...(area !== 'peers' && here.some(({ lostPeer }) => lostPeer)
      ? [`${INDENT}See peer-unreachable above.`]
      : []),
    ...findingLines(
      here.filter(({ lostPeer }) => !lostPeer),
      findings,
      area === 'sites' && here.length > mostAlike ? 1 : mostAlike,
      width,
      showAll,
    ),
  ]);
  const count = (severity: Finding['severity']) =>
    findings.filter((one) => one.severity === severity && !one.lostPeer).length;
  const plural = (n: number, word: string) => `${n} ${word}${n === 1 ? '' : 's'}`;
  const summary =
    count('critical') + count('warning') === 0
      ? `No problems found${areas.some(isNote) ? ' on this host' : ''}.`
      : `${count('critical')} critical, ${plural(count('warning'), 'warning')}. The manual explains each code in conditions.md.`;
  return [
    ...lines,
    ...(gaps.length === 0
      ? []
      : ['', 'Not checked:', ...gaps.map((gap) => fold(printable(`- ${gap}`), width, '  '))]),
    '',
    summary,
    '',
  ].join('\n');
}
