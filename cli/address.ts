import { isIPv6 } from 'node:net';

const ADDRESS = /^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+):([0-9]{1,5})$/;

/** Host and port of `HOST:PORT`. */
export function parseAddress(text: string): { readonly host: string; readonly port: number } | undefined {
  const match = ADDRESS.exec(text.replace(/^https?:\/\//i, '').replace(/\/$/, ''));
  const port = Number(match?.[2] ?? 0);
  if (match === null || port < 1 || port > 65_535) return undefined;
  return { host: (match[1] ?? '').replace(/^\[|\]$/g, ''), port };
}

export const formatAddress = ({ host, port }: { readonly host: string; readonly port: number }): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;

/** The address of an agent as people write it: without a port it is the default one of the API. */
export const parseMember = (text: string): ReturnType<typeof parseAddress> =>
  parseAddress(text) ?? parseAddress(`${isIPv6(text) ? `[${text}]` : text.replace(/\/$/, '')}:8080`);

export const INCOMPLETE_INVITATION =
  "the invitation is incomplete; copy all of sec_...@HOST:PORT from 'arctic peers invite'.";

/** Also true for a damaged one, which must not be echoed or sent to a name server. */
export const looksLikeInvitation = (text: string): boolean => /@|^sec_[\w-]{20,}$/.test(text);

/** The address of a member, or an invitation: `SECRET@HOST:PORT`. */
export function parseJoin(text: string): { readonly address: string; readonly secret?: string } | undefined {
  const [, secret, rest = text] = /^(sec_[\w-]{43})@(.+)$/.exec(text) ?? [];
  const member = looksLikeInvitation(rest) ? undefined : parseMember(rest);
  return member && { address: formatAddress(member), ...(secret === undefined ? {} : { secret }) };
}
