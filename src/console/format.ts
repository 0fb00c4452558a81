import { roundTripText } from '../../events/text/uplink-text.ts';
import type { SiteState } from '../../projections/verdict/site-states.ts';
import type { LogEvent, Network } from './answers.ts';

export const KIND_NAMES: Readonly<Record<LogEvent['kind'], string>> = {
  change: 'Change',
  drift: 'Drift',
  fault: 'Fault',
  repair: 'Repair',
  other: 'Routine',
};
/** The kinds that the buttons of the timeline stop at and that the plots mark. */
export const NOTABLE = 'change,drift,fault,repair';

export const rounded = (value: number): string => String(Number(value.toPrecision(3)));

function withPrefix(value: number, unit: string): string {
  const power = Math.max(0, Math.min(4, Math.floor(Math.log10(Number(rounded(value))) / 3)));
  return `${rounded(value / 1_000 ** power)} ${['', 'k', 'M', 'G', 'T'][power]}${unit}`;
}
export const rateText = (bits: number): string => withPrefix(bits, 'bit/s');
export const sizeText = (bytes: number): string => withPrefix(bytes, 'B');

const NUMBERS = new Intl.NumberFormat('en');
export const counted = (count: number, noun: string): string =>
  `${NUMBERS.format(count)} ${noun}${count === 1 ? '' : 's'}`;

/** Ids and numbered names differ at their end, so the middle goes. */
export function shortened(text: string, length: number): string {
  const letters = [...text];
  return letters.length <= length
    ? text
    : `${letters.slice(0, length - 6).join('')}…${letters.slice(-5).join('')}`;
}

export const siteName = ({ sites }: Network, id: string): string =>
  sites.find((site) => site.id === id)?.name ?? id;

/** `paris`, or `paris: gw-2` for a gateway whose name does not tell its site. */
export function placeName(
  { site_map }: Network,
  { id, name }: { readonly id: string; readonly name: string },
) {
  const site = site_map?.sites.find(({ gateways }) => gateways.some((one) => one.id === id));
  return site === undefined || name.startsWith(site.name) ? name : `${site.name}: ${name}`;
}

/** `12 ms · 40 Mbit/s`. With room for one figure, the traffic comes first. */
export const figuresText = ({ rtt_ms, bits_per_second: rate }: SiteState, most = 2): string =>
  [rtt_ms === null ? [] : roundTripText(rtt_ms), rate ? rateText(rate) : []].flat().slice(-most).join(' · ');
