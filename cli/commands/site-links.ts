/** Links two branches, and tells whether their traffic really leaves the hub. */
import { setTimeout as sleep } from 'node:timers/promises';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Answer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { pick } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { mayChange } from '../effect/preview.ts';
import { Failure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';

type Sites = Answer<'GET /v1/sites'>;
type Site = Sites['sites'][number];

/** Two gateways behind NAT need up to 10 s to find a direct path. */
const TRIES = 24;
const TRY_EVERY_MS = 500;
/** Answers in a row, which outlast the time that an entry needs to doubt a path. */
const PROOFS = 4;
const ASK_MS = 3_000;

/** The change is made, so a question that fails only costs the note. */
const unlessFailed = <Result>(asked: () => Promise<Result>): Promise<Result | undefined> =>
  Promise.resolve()
    .then(asked)
    .catch((error: unknown) => {
      if (error instanceof Failure) return undefined;
      throw error;
    });

/** The agent that is asked reaches each of its gateways only over a connection that the gateway has opened. */
async function acceptsNothing(client: Client, { gateway_ids }: Site): Promise<boolean> {
  const peers = await Promise.all(gateway_ids.map((id) => unlessFailed(() => client.get(`/v1/peers/${id}`))));
  return peers.length > 0 && peers.every((peer) => peer?.reached_by === 'held');
}

/** Undefined if no gateway of `from` says how it carries the traffic to `to`. */
async function carriageOf(client: Client, from: Site, to: Site) {
  const services = await unlessFailed(() => client.list('/v1/services', 'services', { routes: false }));
  const own = (services ?? []).filter(
    ({ id, source_peer_id }) =>
      from.gateway_ids.includes(source_peer_id) && to.services.some((one) => one.id === id),
  );
  const reachable = own.filter(({ source_peer_id }) =>
    from.gateways.some(({ id, is_reachable }) => id === source_peer_id && is_reachable),
  );
  let seen: { readonly isDirect: boolean; readonly roundTripMs: number | null } | undefined;
  for (let tries = 0, proofs = 0; reachable.length > 0 && tries < TRIES && proofs < PROOFS; tries += 1) {
    await sleep(TRY_EVERY_MS);
    const answers = await Promise.all(
      reachable.map(({ id, source_peer_id }) =>
        unlessFailed(() =>
          client.member(source_peer_id, ASK_MS).get(`/v1/services/${id}`, { query: { routes: false } }),
        ),
      ),
    );
    const carried = answers.flatMap((one) => one?.carried_by ?? []);
    const direct = carried.find(({ peer_id = '' }) => to.gateway_ids.includes(peer_id));
    if (answers.every((one) => one === undefined)) break;
    seen = { isDirect: direct !== undefined, roundTripMs: direct?.round_trip_ms ?? null };
    // An entry names an exit before it has tried it, so only a round trip proves the path.
    proofs = seen.roundTripMs === null ? 0 : proofs + 1;
  }
  return seen;
}

async function outcomeOf(client: Client, first: Site, second: Site): Promise<string> {
  const away = [first, second].find(({ gateways }) => !gateways.some(({ is_reachable }) => is_reachable));
  if (away) return `Note: ${away.name} is unreachable. The link begins when it returns.`;
  const seen = await carriageOf(client, first, second);
  if (seen?.isDirect)
    return `Their traffic now skips the hub${seen.roundTripMs === null ? '' : `, with a round trip of ${Math.ceil(seen.roundTripMs)} ms`}.`;
  const why = `run: arctic sites get ${shellWord(first.name)}`;
  return seen
    ? `Note: ${first.name} and ${second.name} have no direct path in use, so their traffic takes the hub meanwhile. To see why, ${why}`
    : `Note: ${first.name} did not say which path it uses. To see that, ${why}`;
}

/** Undefined after a dry run. */
async function setLink(context: Context, input: Input, verb: 'link' | 'unlink') {
  const client = await context.client();
  const { sites } = await client.get('/v1/sites');
  const ids = [input.arg(0), input.arg(1)].map((wanted) => pick('site', wanted, sites));
  const change = { method: 'POST', path: `/v1/sites/${verb}`, body: { sites: ids } } as const;
  if (!(await mayChange(context, input, client, change))) return undefined;
  const answer = await client.post(change.path, change);
  const [first, second] = ids.map((id) => answer.sites.find((site) => site.id === id)) as [Site, Site];
  await context.output.either(
    answer,
    () =>
      `${printable(`Sites ${first.name} and ${second.name} are ${verb === 'link' ? 'linked' : 'not linked'}.`)}\n`,
  );
  return { client, first, second };
}

export const link: Run = async (context, input) => {
  const made = await setLink(context, input, 'link');
  if (made) {
    const outcome = await outcomeOf(made.client, made.first, made.second);
    context.terminal.note(printable(outcome));
  }
  return EXIT.success;
};

export const unlink: Run = (context, input) => setLink(context, input, 'unlink').then(() => EXIT.success);

export async function noteHiddenStandby({ terminal }: Context, client: Client, { layout, sites }: Sites) {
  const standby = sites.find(({ id }) => id === layout?.standby_hub_id);
  if (standby && (await acceptsNothing(client, standby)))
    terminal.note(
      printable(
        `Warning: ${standby.name} is behind NAT or a firewall, so it cannot reach a branch that is behind one too. Forward Arctic's ports to it, or choose another site.`,
      ),
    );
}

/** After a route to a site was added to the service. */
export async function noteShortcutByHand({ terminal }: Context, client: Client, id: string): Promise<void> {
  const service = await unlessFailed(() => client.get(`/v1/services/${id}`, { query: { routes: false } }));
  const { layout, sites = [] } = (await unlessFailed(() => client.get('/v1/sites'))) ?? {};
  if (!layout || !service || service.fallback_peer_ids?.length) return;
  const [from, to] = [service.source_peer_id, service.target_peer_id].map((peer) =>
    sites.find(({ gateway_ids, is_hub }) => !is_hub && gateway_ids.includes(peer)),
  );
  if (!from || !to || from === to || to.services.some((one) => one.id === id)) return;
  terminal.note(
    printable(
      `Note: ${service.name} has no fallback exit, so this traffic fails whenever the direct path does. For a link that falls back to the hub, run: arctic sites link ${shellWord(from.name)} ${shellWord(to.name)}`,
    ),
  );
}
