import { exposure, replaceSecrets } from '../config/config-file.ts';
import { configurationFailure, errorCode, systemReason } from '../failure.ts';
import { isRow, textOf } from '../fields.ts';
import { decodeText, readBounded } from '../files/bounded-read.ts';

/** An OAuth2 client in a file of its own, for pipelines that keep no configuration. */
export interface Credentials {
  readonly client_id: string;
  readonly client_secret: string;
  /** A full member of the cluster. Its signature vouches for its certificate. */
  readonly peer_id?: string | undefined;
}

/** The credentials in a JSON file; undefined where there is no such file. @throws Failure (configuration) */
export function readCredentials(path: string, warn: (text: string) => void): Credentials | undefined {
  let text: string;
  try {
    text = decodeText(readBounded(path));
    const exposed = exposure(path);
    if (exposed !== undefined) warn(`Warning: ${exposed}`);
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined;
    throw configurationFailure(`cannot read the credentials file ${path}: ${systemReason(error)}.`);
  }
  let content: unknown;
  try {
    content = JSON.parse(text);
  } catch {
    content = undefined;
  }
  const id = isRow(content) ? textOf(content, 'client_id') : undefined;
  const secret = isRow(content) ? textOf(content, 'client_secret') : undefined;
  if (id === undefined || secret === undefined)
    throw configurationFailure(
      `${path} holds no credentials: it must be a JSON object with client_id and client_secret.`,
    );
  const peer_id = isRow(content) ? textOf(content, 'peer_id') : undefined;
  return { client_id: id, client_secret: secret, ...(peer_id && { peer_id }) };
}

/** Writes the credentials of a new cluster, readable by their owner only. @throws Failure naming the file */
export function writeCredentials(
  path: string,
  credentials: Credentials & { readonly cluster_id: string },
): Promise<void> {
  return replaceSecrets(path, `${JSON.stringify(credentials, null, 2)}\n`);
}
