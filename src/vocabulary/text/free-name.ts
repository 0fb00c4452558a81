/** The name, or the first that goes on from it and is not taken. */
export function freeName(name: string, taken: readonly string[] | ((name: string) => boolean)): string {
  const isTaken = typeof taken === 'function' ? taken : (one: string) => taken.includes(one);
  let free = name;
  for (let number = 2; isTaken(free); number += 1) free = `${name.slice(0, 58)}-${number}`;
  return free;
}

/** Cyrillic and Greek letters, each before the Latin letter that it looks like. */
const LOOKALIKES = new Map(
  'аa вb еe кk мm нh оo рp сc тt уy хx ѕs іi јj һh ԁd ԛq ԝw αa βb εe ιi κk νv οo ρp τt υu χx ıi ɡg'
    .split(' ')
    .map(([other = '', latin = '']) => [other, latin]),
);

/** Equal for names that a reader takes for each other: they differ in case, accents, spaces, invisible or look-alike characters. */
export const shapeOf = (name: string): string =>
  name
    .normalize('NFKD')
    .toLowerCase()
    .replaceAll(/[\p{M}\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu, '')
    .replaceAll(/\p{Pd}/gu, '-')
    .replaceAll(/[^ -~]/gu, (letter) => LOOKALIKES.get(letter) ?? letter);

/** A name that passes for an id, or hides or reorders characters. */
export const looksReserved = (name: string): boolean =>
  /\p{C}/u.test(name) || /^(svc|peer|cli|rte)_/.test(shapeOf(name));

/** A limited member names its own credentials, so such a name begins with that of the member. */
export const siteName = (site: string, name: string): string => `${site}/${name}`;
