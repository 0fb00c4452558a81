/** The name, or the first that goes on from it and is not taken. */
export function freeName(name: string, taken: readonly string[]): string {
  let free = name;
  for (let number = 2; taken.includes(free); number += 1) free = `${name.slice(0, 58)}-${number}`;
  return free;
}
