import type { Answer } from '../answers.ts';
import { printable } from '../output/terminal.ts';

type Preview = Answer<'POST /v1/peers/preview'>;

/** Undefined for a host that has only itself and the credential of its bootstrap. */
export function mergeNotice(address: string, { brings }: Preview, merges: boolean): string | undefined {
  const items = brings.filter(({ from_bootstrap }) => merges || !from_bootstrap);
  if (items.every(({ from_bootstrap }) => from_bootstrap)) return undefined;
  const lines = items.map(({ kind, id, name, detail }) =>
    printable(`  ${kind} ${name === id ? id : `${name} (${id})`}: ${detail}`).replaceAll('\n', '?'),
  );
  const title = merges
    ? `Note: adding ${address} merges these into this cluster:`
    : `Note: without --merge, this cluster does not import these from ${address}:`;
  return [title, ...lines].join('\n');
}
