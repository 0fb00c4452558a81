import type { Answer } from '../answers.ts';
import { Refusal } from '../failure.ts';
import { printable } from '../output/terminal.ts';

type Preview = Answer<'POST /v1/peers/preview'>;

/** Turns the refusal of an agent that lacks the operation into the preview of an unknown cluster. */
export function unknownIfOlder(error: unknown): Preview {
  if (error instanceof Refusal && [404, 405].includes(error.status)) return { brings: null, digest: null };
  throw error;
}

/** Undefined for a host that brings only itself and the credential of its bootstrap. */
export function mergeNotice(address: string, { brings }: Preview): string | undefined {
  if (brings === null)
    return (
      `Note: adding ${address} merges its peers, credentials and services into this cluster.\nThey ` +
      'cannot be listed, because one of the agents is older than v1.6.0. Review them on the host ' +
      'that you are adding.'
    );
  if (brings.every(({ from_bootstrap }) => from_bootstrap)) return undefined;
  const lines = brings.map(({ kind, id, name, detail }) =>
    printable(`  ${kind} ${name === id ? id : `${name} (${id})`}: ${detail}`).replaceAll('\n', '?'),
  );
  return [`Note: adding ${address} merges these into this cluster:`, ...lines].join('\n');
}
