import type { EventData } from '../catalogue.ts';

const MAX_NAMED = 5;

const listOf = (all: readonly string[]): string =>
  all.slice(0, MAX_NAMED).join(', ') + (all.length > MAX_NAMED ? ` and ${all.length - MAX_NAMED} more` : '');

export function networksText(
  { networks, taken }: EventData['networks.changed'],
  name: (id: string) => string,
): string {
  const all = listOf(networks.map((one) => `${one.cidr} on ${one.interface}`)) || 'none';
  const lost = listOf(taken.map((one) => `${one.cidr} of ${name(one.service_id)}`));
  return `local networks within routes: ${all}${lost && `; not carried and NOT encrypted: ${lost}`}`;
}
