import { ArcticError } from '../vocabulary/errors.ts';

export const SCOPES = [
  'admin',
  'peers.read',
  'peers.write',
  'services.read',
  'services.write',
  'credentials.read',
  'credentials.write',
  'audit.read',
  'history.read',
  'cluster.sync',
] as const;
export type Scope = (typeof SCOPES)[number];

const LONG_FORM = 'urn:tillered:arctic:';

/** Scopes in short form, each once, in the order of the catalogue. Throws INVALID_REQUEST at `pointer` for an unknown one. */
export function parseScopes(texts: readonly string[], pointer: string): readonly Scope[] {
  const wanted = new Set(texts.map((text) => parseScope(text, pointer)));
  return SCOPES.filter((scope) => wanted.has(scope));
}

/** Leaves out the scopes of newer agents. */
export const knownScopes = (texts: readonly string[]): readonly Scope[] =>
  SCOPES.filter((scope) => texts.includes(scope));

function parseScope(text: string, pointer: string): Scope {
  const short = text.startsWith(LONG_FORM) ? text.slice(LONG_FORM.length) : text;
  const scope = SCOPES.find((one) => one === short);
  if (scope === undefined) {
    const message = `there is no scope ${JSON.stringify(text)}; the scopes are ${SCOPES.join(', ')}`;
    throw new ArcticError('INVALID_REQUEST', `${message}.`, [{ pointer, message }]);
  }
  return scope;
}

/** A history shows the peers and services of every moment, the present included. */
const IN_HISTORY: readonly Scope[] = ['peers.read', 'services.read'];

/** `admin` covers every scope. */
export const covers = (held: readonly string[], wanted: Scope): boolean =>
  held.includes('admin') ||
  held.includes(wanted) ||
  (held.includes('history.read') && IN_HISTORY.includes(wanted));

/** A token with these scopes can only trigger a sync, so it may cross a network in plain HTTP. */
export const isSyncOnly = (held: readonly string[]): boolean =>
  held.every((scope) => scope === 'cluster.sync');
