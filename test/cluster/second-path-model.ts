/** The way between two sites with a standby hub and direct links, as sites.md describes it. It shares no code with the product. */
export interface Layout {
  readonly hub: string;
  readonly standby: string | undefined;
  /** Each as `pairOf` gives it. */
  readonly links: ReadonlySet<string>;
}

export const pairOf = (a: string, b: string): string => [a, b].sort().join(' ');

export const pairsAmong = (sites: readonly string[]) =>
  sites.flatMap((a, at) => sites.slice(at + 1).map((b) => [a, b] as const));

/** The sites to which a site may hand the traffic, in order of preference. */
export function exitsOf({ hub, standby, links }: Layout, from: string, to: string): string[] {
  const isNext = from === hub || from === standby || links.has(pairOf(from, to));
  const hubs = from === standby ? [] : from === hub ? [standby] : [hub, standby];
  return [...new Set([isNext ? to : undefined, ...hubs])].filter((site) => site !== undefined);
}

/** The sites that the traffic passes, with both ends. Undefined if it is blocked. */
export function wayOf(
  layout: Layout,
  isCut: (a: string, b: string) => boolean,
  from: string,
  to: string,
): readonly string[] | undefined {
  if (from === to) return [to];
  const next = exitsOf(layout, from, to).find((site) => !isCut(from, site));
  const rest = next === undefined ? undefined : wayOf(layout, isCut, next, to);
  return rest && [from, ...rest];
}
