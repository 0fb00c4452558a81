/** The one reader of an invitation, as a terminal, a mail program or a chat hands it on. No message here shows any of it. */
import { formatAddress } from '../../src/vocabulary/net/address.ts';
import { parseMember } from './address.ts';

/** Also true for a damaged one, which must not be echoed or sent to a name server. */
export const looksLikeInvitation = (text: string): boolean => /@|\bsec_[\w-]{20,}|--join/.test(text);

/** Breaks of lines, the marks of a quoted mail, and quotes of any kind. */
const WRAPPING = /=\r?\n|[\s\p{Cf}\p{Pi}\p{Pf}'"`\\<>\u201a\u201e]/gu;

/** The token in pasted text: without the command or sentence around it. */
function tokenIn(text: string): string {
  const [, secret = '', rest = ''] = /(sec_[^@]*)@(.*?)(?:\s--.*)?$/s.exec(text) ?? [];
  if (secret === '') return text.trim();
  // Words after the port are no part of it, but further digits are.
  const [address = rest] = /^.*?[^:]:\s*\d[\d\s>]*(?=[^\w\s:\]]*(?:\s+[^\s\d:\]]|\s*$))/s.exec(rest) ?? [];
  return `${secret}@${rest.includes('sec_') ? rest : address}`.replace(WRAPPING, '');
}

/** The address of a member, or an invitation: `SECRET@HOST:PORT`. */
export function parseJoin(text: string): { readonly address: string; readonly secret?: string } | undefined {
  const token = tokenIn(text);
  const [, secret, rest = token] = /^(sec_[\w-]{43})@(.+)$/.exec(token) ?? [];
  const member = looksLikeInvitation(rest) ? undefined : parseMember(rest);
  return member && { address: formatAddress(member), ...(secret === undefined ? {} : { secret }) };
}

/** Why `parseJoin` has refused a text that looks like an invitation. */
export function invitationFault(text: string): string {
  const [, secret = '', address = ''] = /^sec_([^@]*)@(.*)$/s.exec(tokenIn(text)) ?? [];
  if (/[^\w-]/.test(secret))
    return 'the invitation has a character that Arctic did not print, such as a dash that a mail program has replaced. Send it as plain text, or in a file.';
  if (address.includes('sec_')) return 'the text has more than one invitation. Give only one.';
  if (secret.length === 43 && address !== '')
    return 'the invitation has no valid HOST:PORT after its @. Correct that part, or copy the invitation again.';
  return "the invitation is incomplete; copy all of sec_...@HOST:PORT from 'arctic peers invite'.";
}

/** A line of 20 columns breaks an invitation into so many further words. */
const MAX_PIECES = 6;

/**
 * Joins the words into which the shell has split a wrapped invitation. A piece of the secret may begin with a dash, so this runs
 * before any word is read as a flag.
 * @param isFlag whether a word is a known flag, which ends the invitation
 */
export function rejoinInvitation(
  argv: readonly string[],
  isFlag: (word: string) => boolean,
): readonly string[] {
  const start = argv.findIndex(
    (word, at) =>
      /^--join=\W?sec_/.test(word) || (/^\W?sec_/.test(word) && /^(--join|add)$/.test(argv[at - 1] ?? '')),
  );
  if (start < 0) return argv;
  let [token = '', end] = [argv[start], start + 1];
  for (const word of argv.slice(end, end + MAX_PIECES)) {
    const isWhole = /@.*[^:]:\d+\W?$/.test(token) && !/@\[[^\]]*$/.test(token);
    if (isFlag(word) || (token.includes('@') && word.startsWith('-')) || (isWhole && !/^\d+\W?$/.test(word)))
      break;
    token += word;
    end += 1;
  }
  return [...argv.slice(0, start), token, ...argv.slice(end)];
}
