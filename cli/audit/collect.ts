/** `audit export --all`: gathers the history of every member through one agent, and writes the bundle. */
import { hash } from 'node:crypto';
import { renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import {
  BUNDLE_FORMAT,
  type BundleIndex,
  FILES,
  historyFiles,
  jsonFile,
  sealFile,
  sumsFile,
} from '../../events/audit/bundle.ts';
import { EXIT } from '../../events/errors.ts';
import { isoTime } from '../../events/time/hlc.ts';
import { isPosition } from '../../events/time/moment.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { errorCode, Failure, Refusal, systemReason, usageFailure } from '../failure.ts';
import { inTemporaryDirectory, temporarily } from '../files/temporary.ts';
import { askMembers, type Member, membersAmong } from '../members/members.ts';
import { type Report, withProgress } from '../output/progress.ts';
import { printable } from '../output/terminal.ts';
import { readRange } from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { counted } from '../text/audit-verdict.ts';
import { type Part, packBundle, writePart } from './archive.ts';
import { checkHistory, type History, importHistory, isSound, membersIn } from './bundle.ts';
import { type MemberRecord, reportLines, routeLines } from './report.ts';

/** An agent serves four exports at once, those that it forwards included. One slot stays free for other users. */
const MAX_DOWNLOADS = 3;
const SINGLE_HOST_FLAGS = ['after', 'type', 'actor', 'format', 'db', 'key'];

interface Job {
  readonly client: Client;
  readonly directory: string;
  readonly period: Pick<BundleIndex, 'since' | 'until'>;
  readonly withoutLicense: boolean;
  readonly show: Report;
}

/** An agent before 1.8 has no witnesses, and refuses the parameter. */
async function download(client: Client, path: string, { withoutLicense }: Job): Promise<Part> {
  const open = (query: object) =>
    client.open('/v1/audit', { query: { ...query, without_license: withoutLicense || undefined } });
  const refuses = (error: unknown): boolean => error instanceof Refusal && error.status === 400;
  const bytes = await open({ with_witnesses: true })
    .catch((error: unknown) => (refuses(error) ? open({}) : Promise.reject(error)))
    .catch((error: unknown) => {
      throw refuses(error) && withoutLicense
        ? new Failure(EXIT.general, 'its agent is too old for --without-license')
        : error;
    });
  return writePart('', path, bytes);
}

async function routeUsage(client: Client): Promise<MemberRecord['usage']> {
  try {
    return (await client.get('/v1/usage/routes')).routes;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return error instanceof Refusal && error.status === 404
      ? 'its agent is too old to measure routes'
      : error.message;
  }
}

/** A history that does not verify stays in the bundle as evidence, but adds nothing to the report. */
async function logOf(history: History): Promise<MemberRecord['log']> {
  if (!isSound(history)) return `its history does not verify: ${history.faults.join('; ')}`;
  try {
    return { ...(await importHistory(history)), report: history.report };
  } catch (error) {
    if (errorCode(error) === 'ENOSPC') throw error;
    return `its history cannot be read: ${systemReason(error)}`;
  }
}

type Gathered = MemberRecord & { readonly part: Part | undefined };

/** The collector comes first. Its history names the members, so the scope audit.read is enough. */
async function gather(job: Job): Promise<readonly [Gathered, ...Gathered[]]> {
  const { client, directory, show } = job;
  const part = await download(client, join(directory, 'collector'), job);
  const log = await logOf(await checkHistory(part.path, undefined, { rootKeys: [] }));
  if (typeof log === 'string')
    throw new Failure(
      EXIT.general,
      `this agent cannot create an audit bundle, because ${log}. Run 'arctic log verify --full' on its host.`,
    );
  const { members, keys } = await membersIn(log.database);
  const others = members.filter(({ is_local }) => !is_local);
  const gathered: Gathered[] = [];
  async function gatherFrom(member: Member, at: number): Promise<Gathered> {
    const path = join(directory, `member-${at}`);
    // The member may be reached only through another one, so it gets that time to reply.
    const asked = membersAmong([{ ...member, id: member.peer_id, state: 'member', reached_by: 'member' }]);
    const [reply] = await askMembers(client, asked, async (far) => ({
      part: await download(far, path, job),
      usage: await routeUsage(far),
    }));
    if (!reply?.answer)
      return { ...member, part: undefined, log: String(reply?.error), usage: String(reply?.error) };
    return {
      ...member,
      ...reply.answer,
      log: await logOf(await checkHistory(path, member.peer_id, { keys })),
    };
  }
  const waiting = others.entries();
  await Promise.all(
    Array.from({ length: MAX_DOWNLOADS }, async () => {
      for (const [at, member] of waiting) {
        gathered[at] = await gatherFrom(member, at);
        show(`${gathered.filter(Boolean).length + 1} of ${members.length} members`);
      }
    }),
  );
  const { exporter: peer_id } = log.report.header;
  const name = members.find(({ is_local }) => is_local)?.name ?? peer_id;
  return [{ peer_id, name, part, log, usage: await routeUsage(client) }, ...gathered];
}

async function requestSeal(client: Client, sums: string) {
  const { status, body } = await client.call('POST', '/v1/audit/seal', {
    body: { sha256: hash('sha256', sums) },
    accept: [404, 405],
  });
  if (status === 200) return body;
  throw new Failure(
    EXIT.general,
    'this agent is older than 1.9 and cannot sign an audit bundle. Upgrade it, or name a newer member with --peer.',
  );
}

async function writeBundle(job: Job, target: string): Promise<readonly Gathered[]> {
  const { client, directory, period } = job;
  const gathered = await gather(job);
  const names = historyFiles(gathered);
  const index: BundleIndex = {
    format: BUNDLE_FORMAT,
    collector: gathered[0].peer_id,
    ...period,
    members: gathered.map(({ peer_id, name, part, log }) => ({
      peer_id,
      name,
      file: part ? String(names.get(peer_id)) : null,
      missing: part ? null : String(log).slice(0, 500),
    })),
  };
  const write = (name: string, content: Parameters<typeof writePart>[2]) =>
    writePart(name, join(directory, name), content);
  job.show('writing the report');
  const parts = [
    await write(FILES.index, [jsonFile(index)]),
    await write(FILES.report, await reportLines(gathered, period)),
    await write(FILES.routes, await routeLines(gathered)),
    ...gathered.flatMap(({ peer_id, part }) => (part ? { ...part, name: String(names.get(peer_id)) } : [])),
  ];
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
  return gathered;
}

function readPeriod(context: Context, input: Input): Job['period'] {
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
  const gathered = await inTemporaryDirectory('arctic-audit-', (directory) =>
    withProgress(context, 'exporting', (show) =>
      writeBundle({ client, directory, period, show, withoutLicense: input.flag('without-license') }, target),
    ),
  );
  const present = gathered.filter(({ part }) => part !== undefined);
  const notes = [
    `Wrote the history of ${present.length} of ${counted(gathered.length, 'member')} to ${target}.`,
    ...gathered.flatMap(({ name, part, log }) =>
      typeof log === 'string'
        ? `Warning: ${part ? 'the report lacks' : 'the bundle lacks'} ${name}: ${log.replace(/\.$/, '')}.`
        : [],
    ),
    ...(gathered.some(
      ({ part, log }) =>
        part &&
        (typeof log === 'string'
          ? !input.flag('without-license')
          : !log.report.header.filter.without_license),
    )
      ? [
          "Warning: this bundle contains the license, which lets any host join unless you have run 'arctic cluster close'. To omit the license, use --without-license.",
        ]
      : []),
  ];
  for (const note of notes) terminal.note(printable(note));
  return gathered.some(({ log }) => typeof log === 'string') ? EXIT.connection : EXIT.success;
}
