/** A rule for the internet holds on a site's uplink only if the site's traffic passes its gateway. */
import { segmentsOf } from '../../projections/desired/segments.ts';
import { overlaps } from '../../src/vocabulary/net/route-choice.ts';
import type { Answer } from '../answers.ts';
import type { AccessRule } from '../client/access-support.ts';
import type { Client } from '../client/client.ts';
import { askMembers, membersAmong } from './members.ts';

const MAX_NAMED = 10;

const listText = (names: readonly string[]): string =>
  `${names.slice(0, MAX_NAMED).join(', ')}${names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : ''}`;

/** Names the sites whose gateway stands beside their router, and those that do not respond. */
export async function uplinkNote(
  client: Client,
  { action, from, to }: AccessRule,
  sites: Answer<'GET /v1/sites'>['sites'],
): Promise<string | undefined> {
  if (action === 'allow' || ![...from, ...to].includes('internet')) return undefined;
  const inner = [...(to.includes('internet') ? from : []), ...(from.includes('internet') ? to : [])];
  const concerned = sites.filter(({ id, networks }) =>
    inner.some((end) =>
      end.startsWith('site_')
        ? end === id
        : !end.includes('/') || networks.some((cidr) => overlaps(end, cidr)),
    ),
  );
  const gateways = new Set(
    concerned.flatMap(({ gateways }) => gateways.flatMap(({ id, is_reachable }) => (is_reachable ? id : []))),
  );
  const peers = (await client.list('/v1/peers', 'peers')).filter(({ id }) => gateways.has(id));
  const replies = await askMembers(client, membersAmong(peers), (far) => far.get('/v1/networks'));
  const answers = new Map(replies.map(({ peer_id, answer }) => [peer_id, answer?.networks]));
  const { beside = [], silent = [] } = Object.groupBy(concerned, ({ gateway_ids, networks }) => {
    const attached = gateway_ids.flatMap((id) => answers.get(id) ?? []);
    if (attached.length === 0) return 'silent';
    const isShared = segmentsOf(attached, '').some(
      ({ role, cidrs }) =>
        role === 'shared' && cidrs.some((cidr) => networks.some((one) => overlaps(one, cidr))),
    );
    return isShared ? 'beside' : 'router';
  });
  const namesOf = (some: typeof sites) => listText(some.map(({ name }) => name));
  const notes = [
    ...(beside.length > 0
      ? [
          `Warning: the gateway is not the router at ${namesOf(beside)}. The rule cannot hold for the internet traffic that does not pass the gateway, so add it to that router too.`,
        ]
      : []),
    ...(silent.length > 0
      ? [
          `Note: the rule holds on the uplink of ${namesOf(silent)} only if the gateway there is the router. It did not respond.`,
        ]
      : []),
  ];
  return notes.join(' ') || undefined;
}
