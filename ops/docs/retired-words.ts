/**
 * Words that text for users must not contain, each with the word of the glossary (how-it-works.md) that replaces it.
 * `retiredWordsIn` takes any plain text, such as a page of the manual, the help of a command or an error message.
 */

/** A word that also has a legitimate meaning is listed only in the phrases where it has the retired one. */
const RETIRED: readonly (readonly [pattern: RegExp, use: string])[] = [
  [/(?<!command[ -]|log |first |last |each |one |JSON )\blines?\b/, 'link or uplink'],
  [/\b(answer(s|ed|ing)?|unanswered)\b/, 'reply, response or respond'],
  [/\b(DNS|UDP|direct) questions?\b/, 'request or query'],
  [/\bparity\b|\b(after|the tunnel's) repair\b/, 'FEC'],
  [/\b(a|the) call\b|\bcall's\b|(?<=^|\. )calls\b|\b(for|of) calls\b/, 'VoIP'],
  [/\bmend(s|ed|ing)?\b/, 'fix'],
  [/\bfixed (by|up to)\b/, 'countersigned'],
  [/\bcarr(y|ies|ied|ying) (it |them |(the |its )?traffic )?on\b/, 'forward'],
  [/\b(go|goes|going|went) directly\b/, 'bypassed'],
  [/\bstandby exits?\b/, 'fallback exit'],
  [/\b(deviation|episode|lapse)s?\b/, 'incident'],
  [/\bnothing is the matter\b/, 'No problems found'],
  [/\bstrangers?\b/, 'unauthenticated client'],
  [/\bfates?\b/, 'carried, bypassed, rejected or unknown'],
  [/\bbeside\b/, 'next to, during or compared with'],
  [/\bdear(er|est)?\b/, 'expensive'],
  [/\bdial(s|ed|ing)?\b/, 'connect'],
  [/\bin (the )?(plain|clear)\b(?! (language|text|HTTP))/, 'unencrypted'],
  [/\b(licence|organisation|summarise|behaviour|colour)\w*/, 'the American spelling'],
];

/** Each retired word in `text`, with the word to use instead. */
export function retiredWordsIn(text: string): { found: string; use: string }[] {
  const flat = text.replaceAll(/\s+/g, ' ');
  return RETIRED.flatMap(([pattern, use]) =>
    [...flat.matchAll(new RegExp(pattern, 'gi'))].map(([found]) => ({ found, use })),
  );
}

/** The prose of a Markdown page. Code blocks and spans quote the program, and link targets name files, so they are left out. */
export const withoutCode = (markdown: string): string =>
  markdown.replaceAll(/^```.*?^```$|`[^`]+`|(?<=\])\([^)]*\)/gms, '_');
