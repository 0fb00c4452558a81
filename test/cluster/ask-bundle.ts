/** Does the audit of the whole cluster at the head office, and reads the bundle offline. It judges nothing. */
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import type { JoinedHistory } from '../../cli/text/history.ts';
import { askFigures } from './ask-figures.ts';
import { iso, spanOf } from './ask-past.ts';
import { claimOf } from './ask-present.ts';
import type { Cluster, Span } from './contract.ts';
import type { Effect } from './effects.ts';
import { HUB } from './plan.ts';
import type { Bundle } from './record.ts';
import { withPlannedNames } from './renames.ts';
import { call } from './world.ts';

interface Verified {
  readonly bundle_faults: readonly string[];
  readonly redated: readonly { readonly name: string }[];
  readonly members: readonly { readonly name: string; readonly witnesses: readonly string[] }[];
}

/** The text of one file of a tar archive. */
function fileIn(tar: Buffer, name: string): string {
  const at = tar.indexOf(`arctic-audit/${name}\0`);
  return tar.toString(
    'utf8',
    at + 512,
    at + 512 + Number.parseInt(tar.toString('latin1', at + 124, at + 135), 8),
  );
}

export async function askBundle(
  cluster: Cluster,
  life: Span,
  effects: readonly Effect[],
  directory: string,
): Promise<Bundle> {
  const file = `${directory}/audit.tar.gz`;
  const since = ['--since', iso(life.from)];
  const written = await cluster.arctic(HUB, 'audit', 'export', '--all', '--file', file, ...since);
  if (written.code !== 0)
    return { faults: [written.stderr], members: [], periods: [], report: '', measured: [] };
  const { public_key } = await call<{ public_key: string }>(cluster, HUB, 'GET', '/v1/cluster/identity');
  const json = async <Printed>(...line: string[]): Promise<Printed> => {
    const { stdout, stderr } = await cluster.arctic(HUB, ...line, '--json');
    if (stdout === '') throw new Error(`arctic ${line.join(' ')}: ${stderr}`);
    return JSON.parse(stdout);
  };
  const verdict = await json<Verified>('audit', 'verify', file, '--root-key', public_key);
  // One question about all networks reaches every entry.
  const { periods } = await json<Pick<JoinedHistory, 'periods'>>(
    'history',
    '10.0.0.0/8',
    ...since,
    '--limit',
    '10000',
    '--db',
    file,
  );
  const tar = gunzipSync(readFileSync(file));
  return {
    // No step forges a time, whatever it does to a clock.
    faults: [...verdict.bundle_faults, ...verdict.redated.map(({ name }) => `${name} counts as redated`)],
    members: verdict.members.map(({ name, witnesses }) => ({
      site: name,
      isCountersigned: witnesses.length > 0,
    })),
    periods: periods.map((one) => ({
      site: one.entry,
      service: one.service,
      ...claimOf(one),
      ...spanOf(one.from, one.until),
    })),
    figures: await askFigures(file, life, effects),
    report: withPlannedNames(fileIn(tar, 'report.csv')),
    measured: [...fileIn(tar, 'routes.csv').matchAll(/^"([\w-]+)"(?:,"[^"]*"){4},"\d+"/gm)].map(
      ([, name = '']) => name,
    ),
  };
}
