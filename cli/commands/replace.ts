/** `peers replace`, and the same step after `peers add`. */

import { uplinksText } from '../../events/text/uplink-text.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { likenessOf } from '../../src/vocabulary/succession.ts';
import { roleText } from '../../src/vocabulary/text/role-text.ts';
import type { Answer, Peer } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { peerId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { rememberPeers } from '../config/known-peers.ts';
import type { Context } from '../context.ts';
import { mayChange } from '../effect/preview.ts';
import { Failure, toFailure, usageFailure } from '../failure.ts';
import {
  findSuccessions,
  hasDeparted,
  isHeard,
  replaceCommand,
  serviceNames,
  servicesOf,
  successionText,
} from '../members/predecessors.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { untilTrue } from '../setup/background.ts';

type Removed = Answer<'DELETE /v1/peers/:id'>;
type Replaced = Answer<'POST /v1/peers/:id/replace'>;

export const revokedLine = ({ revoked_credentials: ids }: Removed): string =>
  ids.length === 0 ? '' : `Revoked the credentials created on its host: ${printable(ids.join(', '))}\n`;

export function warnOfKept({ terminal }: Context, { kept_credential: kept }: Removed): void {
  if (kept !== null)
    terminal.note(
      `Warning: the credential that you are using, ${kept}, was created on the removed peer. Anyone ` +
        "with access to that host may still have its secret. Create a new credential with 'arctic " +
        `credentials create', switch to it, and then run: arctic credentials revoke ${kept}`,
    );
}

async function peerGiven(client: Client, wanted: string): Promise<Peer> {
  return client.get(`/v1/peers/${await peerId(wanted, client)}`);
}

/** The old and the new peer often have one name. It then means the one that is silent, or that is not the `successor`. */
export async function oldPeer(client: Client, wanted: string, successor?: string): Promise<Peer> {
  const peers = await client.list('/v1/peers', 'peers');
  const services = await briefServices(client);
  const isOld = (peer: Peer): boolean => {
    if (hasDeparted(peer)) return servicesOf(services, peer).length > 0;
    return successor === undefined ? !isHeard(peer) : peer.id !== successor;
  };
  const [only, ...more] = peers.filter((peer) => peer.name === wanted && isOld(peer));
  return only !== undefined && more.length === 0 ? only : peerGiven(client, wanted);
}

/** A host cannot limit itself, so another full member decides that it succeeds a limited peer. */
async function deciderOf(client: Client, old: Peer, successor: Peer): Promise<Record<string, string>> {
  if (old.role !== 'limited' || !successor.is_local || successor.role === 'limited') return {};
  const other = (await client.list('/v1/peers', 'peers')).find(
    ({ is_local, role, state }) => !is_local && role === 'full' && state === 'active',
  );
  return other === undefined ? {} : { 'x-arctic-peer': other.id };
}

const ARRIVAL_MS = 10_000;

export async function requestReplace(
  client: Client,
  old: Peer,
  successor: Peer,
  name?: string,
): Promise<Replaced> {
  const headers = await deciderOf(client, old, successor);
  const body = { successor_id: successor.id, name };
  const answer = await client.post(`/v1/peers/${old.id}/replace`, { headers, body });
  const path = `/v1/peers/${successor.id}` as const;
  if ('x-arctic-peer' in headers)
    await untilTrue(
      'the replacement has not reached this host',
      ARRIVAL_MS,
      async () => (await client.get(path)).role === 'limited',
    );
  return answer;
}

export function replacedText(
  { output }: Context,
  { deleted, successor, services }: Pick<Replaced, 'deleted' | 'successor' | 'services'>,
): string {
  const moved = services.length === 0 ? '' : ` It has taken over ${serviceNames(services)}.`;
  const uplinks = successor.uplinks?.length ? ` Its uplinks: ${uplinksText(successor)}.` : '';
  const text = `${successor.name} replaces the old peer ${deleted}.${moved} Its role: ${roleText(successor)}.${uplinks}`;
  return fold(printable(text), output.width);
}

const replacedLines = (context: Context, answer: Replaced): string =>
  `${replacedText(context, answer)}\n${revokedLine(answer)}`;

interface Joined {
  /** The values of --replace and --name. */
  readonly old: Peer | undefined;
  readonly name: string | undefined;
  /** The asked host is the new one, not the added peer. */
  readonly isNewHere: boolean;
  readonly asks: boolean;
}

/** After `peers add`: replaces the peer that the flag names, or offers to replace a predecessor. A script gets a note. */
export async function succeed(
  context: Context,
  client: Client,
  added: Peer,
  { old, isNewHere, name, asks }: Joined,
): Promise<Replaced | undefined> {
  const { terminal, output } = context;
  const carryOut = async (from: Peer, to: Peer): Promise<Replaced> => {
    const answer = await requestReplace(client, from, to, to.id === added.id ? name : undefined).catch(
      (error: unknown) => {
        const { exit, message, details } = toFailure(error);
        const again = `arctic peers replace ${from.id} ${to.id}`;
        throw new Failure(exit, `${added.name} was added, but ${message} Then run: ${again}`, details);
      },
    );
    terminal.note(replacedLines(context, answer).trimEnd());
    warnOfKept(context, answer);
    return answer;
  };
  if (old !== undefined) {
    const self = isNewHere ? (await client.get('/v1/cluster/identity')).peer_id : undefined;
    return carryOut(old, self === undefined ? added : await peerGiven(client, self));
  }

  // The peer is added, also if this credential may not read the services.
  const found = await findSuccessions(context, client, added.id).catch(() => []);
  let done: Replaced | undefined;
  for (const one of found) {
    terminal.note(fold(printable(`${asks ? '' : 'Note: '}${successionText(one)}`), output.width));
    const question = `Replace the old peer? ${one.isLikely ? '[Y/n]' : '[y/N]'} `;
    const answer = asks ? (await terminal.ask(question))?.trim() : undefined;
    if (answer === '' ? one.isLikely : /^y(es)?$/i.test(answer ?? ''))
      done = await carryOut(one.old, one.successor);
    else terminal.note(`If both are the same host, run: ${replaceCommand(one)}`);
  }
  return done;
}

async function successorOf(client: Client, old: Peer): Promise<Peer> {
  const members = (await client.list('/v1/peers', 'peers')).filter(
    (peer) => !hasDeparted(peer) && isHeard(peer),
  );
  for (const likeness of ['address', 'name']) {
    const [only, ...more] = members.filter((peer) => likenessOf(old, peer) === likeness);
    if (only !== undefined && more.length === 0) return only;
  }
  throw usageFailure(
    `no single active member has the address or name of ${old.name}. Name the new peer too, or add it: arctic peers add HOST:PORT --replace ${old.id}`,
  );
}

export const replace: Run = async (context, input) => {
  const client = await context.client();
  const old = await oldPeer(client, input.arg(0));
  const given = input.optionalArg(1);
  const successor = await (given === undefined ? successorOf(client, old) : peerGiven(client, given));
  const services = servicesOf(await briefServices(client), old);
  const move = services.length === 0 ? 'It has no services.' : `That moves ${serviceNames(services)}.`;
  const limits =
    old.role === 'limited' && successor.role !== 'limited'
      ? ` ${successor.name} becomes a limited member.`
      : '';
  const change = {
    method: 'POST',
    path: `/v1/peers/${old.id}/replace`,
    headers: await deciderOf(client, old, successor),
    body: { successor_id: successor.id },
    question: printable(
      `Replace peer ${old.name} (${old.id}, ${old.state}) with ${successor.name} (${successor.id})? ${move}${limits}`,
    ),
  } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const answer = await requestReplace(client, old, successor);
  await context.output.either(answer, () => replacedLines(context, answer));
  warnOfKept(context, answer);
  await rememberPeers(context, client, await client.list('/v1/peers', 'peers'));
  return EXIT.success;
};
