/** The one reader of a list that a person has typed or pasted: in a flag, an argument, a question of setup, or a setting. */

const ADDRESS = /^(\d+\.){3}\d|^[\da-f]*:[\da-f]*:/i;
const PORTS = /^\d[\d\s;-]*$/;

/** Whether a word begins like an address, a network or a port. */
export const isNumeric = (word: string): boolean => ADDRESS.test(word) || PORTS.test(word);

/** A netmask, a prefix length and the end of a range belong to the word before them. */
const wordsOf = (item: string): readonly string[] =>
  item.replaceAll(/\s*([/-])\s*/g, '$1').split(/\s*;\s*|\s+(?!\s|255\.|0\.0\.\d+\.\d+(?:[\s;]|$))/);

/**
 * Commas and line ends separate items. Spaces and semicolons also separate addresses and ports, but a name may contain them.
 * An empty item stays, so that the caller can refuse the gap that an unset variable leaves.
 */
export function itemsOf(text: string): readonly string[] {
  if (text.trim() === '') return [];
  return text
    .trim()
    .split(/[,\uff0c]\s*|[\r\n]\s*/)
    .flatMap((part) => {
      const item = part.trim();
      // Text that was copied from a web page or a chat has invisible characters and typographic dashes.
      const plain = item
        .replaceAll(/\p{Cf}|^['"\p{Pi}\u201e]|['"\p{Pf}\u201c]$/gu, '')
        .replaceAll(/\p{Pd}/gu, '-');
      return isNumeric(plain) ? wordsOf(plain) : item;
    });
}
