import type { LogReader } from '../../events/log/contract.ts';
import type { Work } from '../../src/scheduling/slices.ts';

/** The destinations and client networks of the whole history. Only their hosts know which of them are still protected. */
export function* networksEverNamed(log: Pick<LogReader, 'pages'>): Work<ReadonlySet<string>> {
  const named = new Set<string>();
  for (const page of log.pages({
    types: ['route.added', 'route.updated', 'peer.client_networks_set', 'site.networks_declared'],
  })) {
    for (const { data } of page) {
      if ('dest_cidr' in data && data.dest_cidr) named.add(data.dest_cidr);
      if ('client_networks' in data) for (const cidr of data.client_networks) named.add(cidr);
      if ('declared_networks' in data) for (const cidr of data.declared_networks) named.add(cidr);
    }
    yield;
  }
  return named;
}
