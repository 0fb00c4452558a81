/** Characters that come with pasted text and look like a space, or like nothing. YAML takes them for letters. */

const INVISIBLE = /(?![ \t\r\n])[\p{Z}\p{Cc}\p{Default_Ignorable_Code_Point}]/gu;
const SPACE = /\p{Zs}/u;

const NAMES: Readonly<Record<string, string>> = {
  'U+00A0': 'a no-break space',
  'U+00AD': 'a soft hyphen',
  'U+200B': 'a zero-width space',
  'U+200E': 'a left-to-right mark',
  'U+200F': 'a right-to-left mark',
  'U+2028': 'a line separator',
  'U+202F': 'a narrow no-break space',
  'U+3000': 'an ideographic space',
  'U+FEFF': 'a byte order mark',
};

const codeOf = (character: string): string =>
  `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;

/** The text as a person sees it. */
export const asSeen = (text: string): string =>
  text.replace(INVISIBLE, (one) => (SPACE.test(one) ? ' ' : ''));

/** The text with each such character as `<U+00A0>`. */
export const withCodes = (text: string): string => text.replace(INVISIBLE, (one) => `<${codeOf(one)}>`);

/** The first such character of each line, outside of comments. */
export function* invisibleFaults(text: string) {
  for (const { 0: line, index } of text.matchAll(/[^\n]+/g)) {
    // A file may begin with a byte order mark.
    const skipped = index === 0 && line.startsWith('\uFEFF') ? 1 : 0;
    const [content = ''] = line.slice(skipped).split(/(?:^|[ \t])#/, 1);
    const [found] = content.matchAll(INVISIBLE);
    if (found === undefined) continue;
    const [start, code, isSpace] = [index + skipped + found.index, codeOf(found[0]), SPACE.test(found[0])];
    const name = NAMES[code] ?? (isSpace ? 'a special space' : 'an invisible character');
    yield {
      at: { start, end: start + found[0].length },
      message: `this line has ${name} (${code}), as pasted text often does; ${isSpace ? 'replace it with an ordinary space' : 'delete it'}`,
    };
  }
}
