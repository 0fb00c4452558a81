/** `audit export --all`: writes the bundle from the records that were gathered through one agent. */
import { hash } from 'node:crypto';
import { renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import {
  BUNDLE_FORMAT,
  type BundleIndex,
  FILES,
  fileNames,
  jsonFile,
  sealFile,
  sumsFile,
} from '../../src/audit/bundle.ts';
import type { ReportPeriod } from '../../src/report/findings.ts';
import { readBuild } from '../../src/version.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { isPosition, utcText } from '../../src/vocabulary/time/moment.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { Failure, systemReason, usageFailure } from '../failure.ts';
import { inTemporaryDirectory, temporarily } from '../files/temporary.ts';
import { withProgress } from '../output/progress.ts';
import { printable } from '../output/terminal.ts';
import { readRange } from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { counted } from '../text/audit-verdict.ts';
import { type Part, packBundle, writePart } from './archive.ts';
import { type MemberFindings, withFindings } from './findings.ts';
import { type Gathered, gather, type Job } from './gather.ts';
import { reportOf, routeLines } from './report.ts';

const SINGLE_HOST_FLAGS = ['after', 'type', 'actor', 'format', 'db', 'key'];

const requestSeal = (client: Client, sums: string) =>
  client.post('/v1/audit/seal', { body: { sha256: hash('sha256', sums) } });

/** The parts of some peers under their names in the archive. */
function named(directory: 'members' | 'copies', { records }: Gathered, parts: ReadonlyMap<string, Part>) {
  const peers = records.peers.filter(({ peer_id }) => parts.has(peer_id));
  return new Map(
    [...fileNames(directory, peers)].map(([id, name]) => [id, { ...(parts.get(id) as Part), name }]),
  );
}

async function writeBundle(job: Job, period: ReportPeriod, target: string) {
  const { client, directory } = job;
  const gathered = await gather(job);
  const { records, missing, usage } = gathered;
  const [histories, copies] = [
    named('members', gathered, gathered.histories),
    named('copies', gathered, gathered.copies),
  ];
  const write = (name: string, content: Parameters<typeof writePart>[2]) =>
    writePart(name, join(directory, name), content);
  job.show('writing the report');
  const { members, files } = await withFindings(records, period, async (findings) => {
    const routes = await routeLines(findings.own, (entry) => usage.get(entry) ?? 'it is no longer a member');
    return {
      members: findings.members,
      files: [...(await reportOf(findings, records, period)).files, [FILES.routes, routes] as const],
    };
  });
  const index: BundleIndex = {
    format: BUNDLE_FORMAT,
    written_by: readBuild().version,
    collector: records.collector,
    ...period,
    members: members
      .filter(({ is_member }) => is_member)
      .map(({ peer_id, name }) => ({
        peer_id,
        name,
        file: histories.get(peer_id)?.name ?? null,
        missing: missing.get(peer_id) ?? null,
      })),
    copies: [...copies].map(([peer_id, { name }]) => ({ peer_id, file: name })),
  };
  const parts = [await write(FILES.index, [jsonFile(index)])];
  for (const [name, content] of files) parts.push(await write(name, content));
  parts.push(...histories.values(), ...copies.values());
  const sums = sumsFile(new Map(parts.map(({ name, sha256 }) => [name, sha256])));
  const seal = await requestSeal(client, sums);
  parts.push(await write(FILES.sums, [sums]), await write(FILES.seal, [sealFile(seal)]));
  const draft = `${target}.part-${process.pid}`;
  await temporarily(draft, async () => {
    await packBundle(parts, seal.sealed_at, draft);
    renameSync(draft, target);
  }).catch((error: unknown) => {
    throw new Failure(EXIT.general, `cannot write ${target}: ${systemReason(error)}.`, [], { cause: error });
  });
  return { ...gathered, members };
}

function absenceNote({ name, record, absence = '' }: MemberFindings, hasFile: boolean): string {
  const why = absence.replace(/\.$/, '');
  return typeof record === 'string'
    ? `Warning: ${hasFile ? 'the report lacks' : 'the bundle lacks'} ${name}: ${why}.`
    : `Warning: the bundle has only a copy of the record of ${name}, up to ${utcText(record.end)}: ${why}.`;
}

function readPeriod(context: Context, input: Input): ReportPeriod {
  const { since, until } = readRange(context, input);
  const timeOf = (bound: string | undefined): string | null => {
    if (bound !== undefined && isPosition(bound))
      throw usageFailure(
        'a log position is specific to one host, so you cannot use a position with --all. Give a time instead.',
      );
    return bound === undefined ? null : isoTime(Date.parse(bound));
  };
  return { since: timeOf(since), until: timeOf(until) };
}

export async function exportBundle(context: Context, input: Input): Promise<number> {
  const { terminal } = context;
  const [other] = SINGLE_HOST_FLAGS.filter(
    (flag) => (flag === 'type' ? input.list(flag) : input.text(flag)) !== undefined,
  );
  if (other !== undefined)
    throw usageFailure(
      `--all writes the whole history of every member, so it cannot be combined with --${other}.`,
    );
  const target = input.text('file');
  if (target === undefined)
    throw usageFailure('--all writes an archive. Name it with --file, for example --file audit.tar.gz.');
  const period = readPeriod(context, input);
  if (statSync(target, { throwIfNoEntry: false })?.isFile() && terminal.canAsk)
    await context.confirm(`${target} exists. Replace it?`);
  const client = await context.hostClient();
  const { members, histories, records } = await inTemporaryDirectory('arctic-audit-', (directory) =>
    withProgress(context, 'exporting', (show) =>
      writeBundle({ client, directory, show, withoutLicense: !input.flag('with-license') }, period, target),
    ),
  );
  const present = members.filter(({ is_member }) => is_member);
  const absent = present.filter(({ absence }) => absence !== undefined);
  const former = members.filter(({ is_member, record }) => !is_member && typeof record !== 'string');
  const hasLicense = ({ peer_id, record }: MemberFindings): boolean =>
    histories.has(peer_id) &&
    (typeof record === 'object' && record.history
      ? !record.history.report.header.filter.without_license
      : input.flag('with-license'));
  const { version } = readBuild();
  const notes = [
    `Wrote the history of ${histories.size} of ${counted(present.length, 'member')}${former.length > 0 ? `, and the record of ${counted(former.length, 'former member')},` : ''} to ${target}.`,
    `To read the report, unpack the bundle and open ${FILES.page}.`,
    ...absent.map((one) => absenceNote(one, histories.has(one.peer_id))),
    ...(isOlder(version, records.version)
      ? [
          `Warning: the agent runs Arctic ${records.version}, which may refuse the report of this program, ${version}. Upgrade this program, and export again.`,
        ]
      : []),
    ...(present.some(hasLicense) ? ['Warning: this bundle contains the license, so keep it secret.'] : []),
  ];
  for (const note of notes) terminal.note(printable(note));
  return absent.length > 0 ? EXIT.connection : EXIT.success;
}
