/** Fetches the records for a bundle through one agent: each member's history, and the copies that stand in for one or add to it. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { compareWithCopy } from '../../src/audit/comparison.ts';
import type { CopyFile } from '../../src/audit/copy-file.ts';
import { LimitError } from '../../src/audit/limits.ts';
import type { Peer } from '../../src/report/findings.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { MAX_SKEW_MS } from '../../src/vocabulary/time/hlc.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { askMembers, membersAmong } from '../members/members.ts';
import type { Report } from '../output/progress.ts';
import { type Part, writePart } from './archive.ts';
import { checkHistory, isSound, withLog } from './history.ts';
import { asUnreadable, openRecords, type Records } from './records.ts';
import type { Usage } from './report.ts';

/** An agent serves four exports at once, those that it forwards included. One slot stays free for other users. */
const MAX_DOWNLOADS = 3;

export interface Job {
  readonly client: Client;
  readonly directory: string;
  readonly withoutLicense: boolean;
  readonly show: Report;
}

/** Each by the id of a peer. */
export interface Gathered {
  readonly records: Records;
  /** A history that does not verify stays in the bundle as evidence, but adds nothing to the report. */
  readonly histories: ReadonlyMap<string, Part>;
  readonly missing: ReadonlyMap<string, string>;
  readonly copies: ReadonlyMap<string, Part>;
  readonly usage: ReadonlyMap<string, Usage>;
}

type Offer = ItemOf<Answer<'GET /v1/copies'>['copies']> & { readonly holder: Client };

const save = (bytes: AsyncIterable<Uint8Array>, path: string): Promise<Part> =>
  writePart('export.jsonl', path, bytes).catch((error: unknown) => {
    throw error instanceof LimitError ? new Failure(EXIT.general, `its ${error.message}`) : error;
  });

async function download(client: Client, path: string, { withoutLicense }: Job): Promise<Part> {
  const query = { with_witnesses: true, without_license: withoutLicense };
  return save(await client.open('/v1/audit', { query }), path);
}

async function routeUsage(client: Client): Promise<Usage> {
  try {
    return (await client.get('/v1/usage/routes')).routes;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return error.message;
  }
}

/** A busy agent must not fail the export. */
async function offersOf(holder: Client): Promise<readonly Offer[]> {
  const { status, body } = await holder.call('GET', '/v1/copies', { accept: [503] });
  return status === 200 ? body.copies.map((one) => ({ ...one, holder })) : [];
}

/** Whether a copy has events or times that the member's own history lacks. */
async function addsTo(records: Records, copy: CopyFile): Promise<boolean> {
  const history = await records.historyOf(copy.member);
  const [version, ...later] = copy.versions;
  if (history === undefined || !isSound(history) || version === undefined || later.length > 0) return true;
  const imported = await records.importOf(history).catch(asUnreadable);
  if (typeof imported === 'string') return true;
  const { events, redating } = await withLog(imported.database, (log) =>
    compareWithCopy(log, imported, copy.eventsUpTo(version.page)),
  );
  // The copy may have grown since the member's export.
  const isOlder = version.until < Date.parse(history.report.header.exported_at) - MAX_SKEW_MS;
  return redating !== undefined || events === 'diverged' || (events === 'behind' && isOlder);
}

/** The first copy that verifies and adds to the history, of those with the most versions and the latest end. */
async function bestCopy(records: Records, offers: readonly Offer[], path: string): Promise<Part | undefined> {
  for (const offer of offers.toSorted(
    (a, b) => b.versions - a.versions || Date.parse(b.until) - Date.parse(a.until),
  ))
    try {
      rmSync(path, { force: true });
      const part = await save(await offer.holder.open(`/v1/copies/${offer.peer_id}`), path);
      const copy = await records.readCopy(path, offer.peer_id);
      if (typeof copy === 'object' && (await addsTo(records, copy))) return part;
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
    }
  return undefined;
}

/** The collector comes first. Its history names the members, so the scope audit.read is enough. */
export async function gather(job: Job): Promise<Gathered> {
  const { client, directory, show } = job;
  const [histories, copies] = [new Map<string, Part>(), new Map<string, Part>()];
  const [missing, usage] = [new Map<string, string>(), new Map<string, Usage>()];
  const offers = [...(await offersOf(client))];
  const part = await download(client, join(directory, 'collector'), job);
  const own = await checkHistory(part.path, undefined, { rootKeys: [] });
  if (!isSound(own))
    throw new Failure(
      EXIT.general,
      `this agent cannot create an audit bundle, because its history does not verify: ${own.faults.join('; ')}. Run 'arctic log verify --full' on its host.`,
    );
  const records = await openRecords(own, {
    history: (id) => histories.get(id)?.path,
    copy: (id) => copies.get(id)?.path,
    missing: (id) => missing.get(id),
  });
  histories.set(records.collector, part);
  usage.set(records.collector, await routeUsage(client));

  async function gatherFrom({ peer_id, name, is_full }: Peer, at: number): Promise<void> {
    // The member may be reached only through another one, so it gets that time to reply.
    const asked = membersAmong([
      { id: peer_id, name, is_local: false, state: 'member', reached_by: 'member' },
    ]);
    const [reply] = await askMembers(client, asked, async (far) => ({
      offers: is_full ? await offersOf(far) : [],
      part: await download(far, join(directory, `member-${at}`), job),
      usage: await routeUsage(far),
    }));
    const error = String(reply?.error).slice(0, 500);
    usage.set(peer_id, reply?.answer?.usage ?? error);
    if (!reply?.answer) return void missing.set(peer_id, error);
    histories.set(peer_id, reply.answer.part);
    offers.push(...reply.answer.offers);
    await records.historyOf(peer_id);
  }
  const others = records.peers.filter(({ peer_id, is_member }) => is_member && peer_id !== records.collector);
  const waiting = others.entries();
  await Promise.all(
    Array.from({ length: MAX_DOWNLOADS }, async () => {
      for (const [at, member] of waiting) {
        await gatherFrom(member, at);
        show(`${usage.size} of ${others.length + 1} members`);
      }
    }),
  );
  for (const [at, { peer_id }] of records.peers.entries()) {
    const copy = await bestCopy(
      records,
      offers.filter((one) => one.peer_id === peer_id),
      join(directory, `copy-${at}`),
    );
    if (copy !== undefined) copies.set(peer_id, copy);
  }
  return { records, histories, missing, copies, usage };
}
