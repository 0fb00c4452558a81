import { isIPv6 } from 'node:net';
import { type Address, formatAddress, parseAddress } from '../../events/net/address.ts';

/** `HOST:PORT`, also when it was copied from a URL. */
export const parseTyped = (text: string): Address | undefined =>
  parseAddress(text.replace(/^https?:\/\//i, '').replace(/\/$/, ''));

/** The address of an agent as people write it: without a port it is the default one of the API. */
export const parseMember = (text: string, port = 8080): Address | undefined =>
  parseTyped(text) ?? parseTyped(`${isIPv6(text) ? `[${text}]` : text.replace(/\/$/, '')}:${port}`);

export const INCOMPLETE_INVITATION =
  "the invitation is incomplete; copy all of sec_...@HOST:PORT from 'arctic peers invite'.";

/** Also true for a damaged one, which must not be echoed or sent to a name server. */
export const looksLikeInvitation = (text: string): boolean => /@|\bsec_[\w-]{20,}|--join/.test(text);

/** The token in pasted text: without the command around it, and without the breaks of a terminal or mail. */
function tokenIn(text: string): string {
  const [, secret = '', address = ''] = /(sec_[^@]*)@(.*?)(?:\s--.*)?$/s.exec(text) ?? [];
  return secret === '' ? text.trim() : `${secret}@${address}`.replace(/[\s\p{Cf}'"\\]/gu, '');
}

/** The address of a member, or an invitation: `SECRET@HOST:PORT`. */
export function parseJoin(text: string): { readonly address: string; readonly secret?: string } | undefined {
  const token = tokenIn(text);
  const [, secret, rest = token] = /^(sec_[\w-]{43})@(.+)$/.exec(token) ?? [];
  const member = looksLikeInvitation(rest) ? undefined : parseMember(rest);
  return member && { address: formatAddress(member), ...(secret === undefined ? {} : { secret }) };
}
