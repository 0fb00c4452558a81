/** The weight that an Accept or Accept-Encoding header gives the first of `names` that it lists (RFC 9110 12.4.2); 0 if none. */
export function weightOf(header: string | undefined, ...names: readonly string[]): number {
  const listed = new Map(
    (header ?? '')
      .toLowerCase()
      .split(',')
      .map((item) => [item.split(';')[0]?.trim(), Number(/;\s*q=([\d.]+)/.exec(item)?.[1] ?? 1) || 0]),
  );
  return listed.get(names.find((name) => listed.has(name))) ?? 0;
}

/** A client gets the endless stream only if it names it and does not prefer JSON. */
export function wantsEventStream(accept: string | undefined): boolean {
  const weight = weightOf(accept, 'text/event-stream');
  return weight > 0 && weight >= weightOf(accept, 'application/json', 'application/*', '*/*');
}
