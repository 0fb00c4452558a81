/**
 * The metrics of a limited member are untrusted text. Each line is checked and written anew, so that the member cannot pose as another
 * site or another exporter, and cannot fill the memory of Prometheus with series.
 */
import { hash } from 'node:crypto';
import { namedExits } from '../../../projections/desired/relevant.ts';
import type { Views } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../vocabulary/brand.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { sampleLine } from '../http/exposition.ts';

/** A service has about 40 series of 150 bytes at each end, so these allow about 500 services on one site. */
export const MAX_METRICS_BYTES = 4 * 1_048_576;
const MAX_SERIES = 20_000;
/** Prometheus keeps a series in memory for up to three hours after its last sample. */
const SERIES_WINDOW_MS = 3 * 3_600_000;
const MAX_LINE_LENGTH = 1_024;

const NAME = '(?:arctic|process|nodejs)_[a-z0-9_]{1,80}';
const LABEL = String.raw`([a-z][a-z_]{0,31})="((?:[^"\\]|\\["\\n])*)"`;
const LABELS = new RegExp(LABEL, 'g');
const COMMENT = new RegExp(
  `^# (?:HELP ${NAME} [ -[\\]-~]*|TYPE ${NAME} (?:counter|gauge|histogram|summary))$`,
);
/** It has no timestamp, which would write into the past. */
const SAMPLE = new RegExp(
  String.raw`^(?<name>${NAME})(?:\{(?<labels>${LABEL}(?:,${LABEL}){0,11})\})? (?<value>-?\d+(?:\.\d+)?(?:e[+-]\d{1,3})?|[+-]Inf|Na[nN])$`,
);
/** Prometheus gives these to a target or an alert. */
const RESERVED = /^(instance|job|alertname|alertstate|exported_.*)$/;
/** Alerts put label values into commands that operators paste. */
const UNUSUAL = /[^\p{L}\p{N}_.:/@+*%-]/gu;

/** Counts a series of a member. False once that member has shown too many different ones. */
export type SeriesLimit = (peer: PeerId, series: string) => boolean;

export function createSeriesLimit(clock: Pick<Clock, 'monotonic'>): SeriesLimit {
  const seen = new Map<PeerId, Set<number>>();
  let since = clock.monotonic();
  return (peer, series) => {
    if (clock.monotonic() - since > SERIES_WINDOW_MS) {
      seen.clear();
      since = clock.monotonic();
    }
    const own = seen.get(peer) ?? new Set();
    seen.set(peer, own);
    const key = hash('sha256', series, 'buffer').readUIntBE(0, 6);
    if (own.size < MAX_SERIES) own.add(key);
    return own.has(key);
  };
}

/** The labels with this agent's own names and ids. Undefined for a sample about a service that has no end at the member. */
function ownLabels(views: Views, peer: PeerId, text: string): Record<string, string> | undefined {
  const labels = Object.fromEntries(
    [...text.matchAll(LABELS)].map(([, name = '', value = '']) => [name, value.replace(UNUSUAL, '_')]),
  );
  const service = views.services.get(labels['service'] as ServiceId);
  const isOwn = service && (service.source_peer_id === peer || namedExits(service).includes(peer));
  if ('service' in labels && !isOwn) return undefined;
  if ('name' in labels) labels['name'] = (service ?? views.peers.get(labels['peer'] as PeerId))?.name ?? '';
  if ('peer_id' in labels) labels['peer_id'] = peer;
  return labels;
}

/** Gives the text to pass on, or the reason to discard all of it. */
export function* checkMetrics(
  text: string,
  peer: PeerId,
  { views, seriesLimit }: { readonly views: Views; readonly seriesLimit: SeriesLimit },
): Work<{ readonly text: string } | { readonly fault: string }> {
  const tooMany = { fault: `would exceed the site's limit of ${MAX_SERIES} series within three hours` };
  const lines: string[] = [];
  let count = 0;
  for (const [line] of text.matchAll(/[^\n]+/g)) {
    yield;
    if (++count > MAX_SERIES) return tooMany;
    const malformed = { fault: 'contains text that is not an Arctic metric' };
    if (line.length > MAX_LINE_LENGTH) return malformed;
    if (COMMENT.test(line)) {
      if (!seriesLimit(peer, line)) return tooMany;
      lines.push(`${line}\n`);
      continue;
    }
    const { name, labels: given = '', value } = SAMPLE.exec(line)?.groups ?? {};
    if (name === undefined) return malformed;
    const labels = ownLabels(views, peer, given);
    // The states of sites silence other alerts, and only a full member reports them.
    if (labels === undefined || name.startsWith('arctic_site_')) continue;
    const reserved = Object.keys(labels).find((label) => RESERVED.test(label));
    if (reserved !== undefined) return { fault: `sets the label ${reserved}, which belongs to Prometheus` };
    if (!seriesLimit(peer, sampleLine(name, labels, 0))) return tooMany;
    lines.push(sampleLine(name, labels, Number(value?.replace('Inf', 'Infinity'))));
  }
  return { text: lines.join('') };
}
