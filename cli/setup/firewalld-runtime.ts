/** A reload of firewalld drops every setting that is not permanent, such as the port of the operator's own session. */
import { runProgram } from './systemd.ts';

/** By zone, in the output of `--list-all-zones`. A reload keeps the zones of the interfaces. */
function settingsIn(listing: string): ReadonlyMap<string, readonly string[]> {
  const zones = listing.split(/^(?=\S)/m).map((block) => block.split('\n'));
  const wordsOf = (line: string): readonly string[] => {
    const [, key, values = ''] = /^ {2}([a-z -]+): ?(.*)$/.exec(line) ?? [];
    if (key === undefined) return line.trim() === '' ? [] : [line.trim()];
    return key === 'interfaces' ? [] : values.split(' ').flatMap((value) => (value ? `${key} ${value}` : []));
  };
  return new Map(zones.map(([head = '', ...lines]) => [head.replace(/ .*/, ''), lines.flatMap(wordsOf)]));
}

/** A program such as Docker makes its own zone again after a reload, so only permanent zones count. Pure. */
export function runtimeOnly(runtime: string, permanent: string): readonly string[] {
  const now = settingsIn(runtime);
  return [...settingsIn(permanent)].flatMap(([zone, kept]) =>
    (now.get(zone) ?? []).filter((one) => !kept.includes(one)).map((one) => `${one} in zone ${zone}`),
  );
}

export async function findRuntimeSettings(timeoutMs: number): Promise<readonly string[]> {
  const list = (...more: string[]) =>
    runProgram('firewall-cmd', [...more, '--list-all-zones'], { timeoutMs });
  const [runtime, permanent] = [await list(), await list('--permanent')];
  return runtime.code === 0 && permanent.code === 0 ? runtimeOnly(runtime.output, permanent.output) : [];
}
