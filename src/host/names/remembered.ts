/** The stored form of the last good addresses of names. It is derived data, so a damaged text counts as empty. */
import { isIP } from 'node:net';
import { Type } from 'typebox';
import { Compile } from 'typebox/compile';

const Remembered = Compile(Type.Array(Type.Tuple([Type.String(), Type.Array(Type.String())])));

export function formatRemembered(
  hosts: readonly string[],
  known: (host: string) => readonly string[],
): string {
  const names = [...new Set(hosts)].filter((host) => isIP(host) === 0 && known(host).length > 0);
  return JSON.stringify(names.map((host) => [host, known(host)]));
}

export function parseRemembered(text = '[]'): ReadonlyMap<string, readonly string[]> {
  try {
    const entries: unknown = JSON.parse(text);
    if (!Remembered.Check(entries)) return new Map();
    return new Map(entries.map(([host, addresses]) => [host, addresses.filter((one) => isIP(one) !== 0)]));
  } catch {
    return new Map();
  }
}
