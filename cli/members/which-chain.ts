/** Follows the traffic of `arctic which` through hubs. Only a hub knows its networks and outages, so each one is asked. */
import type { Static } from 'typebox';
import type { WhichThroughHubs } from '../../src/api/schemas/questions.ts';
import { MOST_HUBS } from '../../src/vocabulary/net/hubs.ts';
import type { Answer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { verdictLine } from '../text/service-status.ts';

type Which = Answer<'GET /v1/which'>;

export type Hop = Static<typeof WhichThroughHubs>['chain'][number];

function wayText({ onward, now, service }: Which, before: string): string {
  const own = `its service ${now.route?.service}`;
  const wide = `the route of ${own} also covers the hub's own networks; add a narrower route`;
  const way = service && verdictLine(service.verdict, service);
  switch (onward) {
    case 'carried':
      return `decrypted, then ${way} (service ${now.route?.service} to ${now.route?.target_peer})`;
    case 'leads_back':
      return `delivered there; ${own} leads back to ${before}`;
    case 'kept':
      return `delivered there, NOT forwarded: ${wide}`;
    case 'bypassed':
      return `delivered there; ${own} is ${way}`;
    case 'refused':
      if (now.route?.target_peer === before) return `rejected: ${own} leads back to ${before}`;
      return service?.keep_source
        ? `rejected: ${own} has keep_source, and accepts only the client networks of services that also have keep_source`
        : `rejected: ${own} has on_failure reject, and is stopped or covers the hub's own networks`;
    default:
      return 'delivered there';
  }
}

export async function followChain(
  client: Client,
  query: { readonly address: string; readonly at: undefined },
  first: Which,
): Promise<readonly Hop[]> {
  const hops: Hop[] = [];
  const visited = [first.host];
  for (let answer = first; answer.next;) {
    const { hub, hub_id, via } = answer.next;
    const add = (way: Hop['way'], text: string, service: string | null = null) =>
      hops.push({ hub, way, service, text });
    const before = answer.host;
    try {
      answer = await client.member(hub_id).get('/v1/which', { query: { ...query, via } });
    } catch (error) {
      add('unknown', `it has a route of its own, but cannot be queried: ${(error as Error).message}`);
      break;
    }
    const service = answer.now.route?.service ?? null;
    const isRepeated = visited.includes(hub);
    visited.push(hub);
    if (answer.onward === 'carried' && (isRepeated || hops.length >= MOST_HUBS)) {
      const fault = isRepeated ? 'a loop' : `more than ${MOST_HUBS} hubs`;
      add(
        'loop',
        `rejected: ${fault} (${visited.join(' -> ')}); remove or narrow one of these routes`,
        service,
      );
      break;
    }
    add(answer.onward ?? 'delivered', wayText(answer, before), service);
    if (answer.onward !== 'carried') break;
  }
  return hops;
}
