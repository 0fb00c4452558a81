/** An operator who narrows a site's own route usually wants to deny the rest, which is the job of an access rule. */
import type { AnyChoice } from '../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import type { Client } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';

interface Narrowing extends Pick<AnyChoice, 'protocol' | 'ports'> {
  readonly source_cidr?: string | null | undefined;
  readonly dest_cidr?: string | null | undefined;
}

async function noteOf(client: Client, service: string, number: string, change: Narrowing) {
  const { layout, sites } = await client.get('/v1/sites');
  const branch = sites.find(({ services }) => services.some(({ id }) => id === service));
  const route = layout && branch && (await client.get(`/v1/services/${service}/routes/${number}`));
  if (!route || route.dest_site == null) return undefined;
  // An allow rule for the other branches would override `--branches-reach hub`.
  const others = layout.branches_reach === 'all' ? `${layout.hub},branches` : layout.hub;
  const [from, to] = route.dest_site === ALL_SITES ? [branch.name, others] : ['all', branch.name];
  const { source_cidr, dest_cidr, protocol, ports } = { ...route, ...change };
  const command = (action: string, flags: Readonly<Record<string, string | null | undefined>>) =>
    [
      `  arctic access ${action}`,
      ...Object.entries(flags).flatMap(([name, value]) => (value ? `--${name} ${shellWord(value)}` : [])),
    ].join(' ');
  return [
    'Note: a narrower route is not an access rule. The other traffic only loses its route.',
    'To deny that traffic, leave the route whole, and run:',
    command('allow', { from: source_cidr ?? from, to: dest_cidr ?? to, protocol, ports }),
    command('deny', { from, to }),
  ]
    .map(printable)
    .join('\n');
}

/** Undefined for any other change, and for a credential that may not read the sites. */
export async function narrowingNote(client: Client, service: string, number: string, change: Narrowing) {
  if ((change.protocol ?? change.ports ?? change.source_cidr ?? change.dest_cidr) == null) return undefined;
  return noteOf(client, service, number, change).catch((error: unknown) => {
    if (error instanceof Failure) return undefined;
    throw error;
  });
}
