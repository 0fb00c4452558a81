/** Filters of the log: names become ids, and an empty answer is explained. */
import { isId } from '../../events/text/describe.ts';
import type { Found, Role } from '../../projections/history/directory.ts';
import { isPosition } from '../../src/vocabulary/time/moment.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from './input.ts';
import { momentLabel, readMoment } from './moment.ts';

/** Undefined: the name cannot be looked up, or the credential may not look up an ID. */
export type Find = (name: string, as: Role) => Promise<Found | undefined>;

export const findOn =
  (client: Client): Find =>
  async (name, as) => {
    const { status, body } = await client.call('GET', '/v1/names', {
      query: { name, as },
      accept: isId(name) ? [400, 403] : [400],
    });
    return status === 200 ? body : undefined;
  };

const NAMED = {
  entity: 'service, route, peer or credential',
  actor: 'credential or peer',
  origin: 'peer',
} as const;
/** Actors and entities that are neither ids nor names. */
const LITERAL = { entity: /^(agent$|recovery$|reconciler:|lic_)/, actor: /^(system|recovery)$/ } as const;

export const unknownName = (name: string, as: Role, { suggestion }: Found): string =>
  printable(
    isId(name)
      ? `no ${NAMED[as]} has ever had the id ${name}.`
      : `no ${NAMED[as]} is named '${name}'.${suggestion === null ? '' : ` Did you mean '${suggestion}'?`}`,
  );

/** Entities of other kinds, such as invitations, cannot be looked up. */
export async function noteUnknownId(context: Context, id: string, as: Role, find: Find): Promise<void> {
  if (!isId(id) || (as === 'entity' && !/^(svc|rte|peer|cli)_/.test(id))) return;
  const found = await find(id, as);
  if (found?.matches.length === 0) context.terminal.note(`Note: ${unknownName(id, as, found)}`);
}

/** The id for --actor or --entity. An unknown name stays as it is and matches nothing. */
export async function readName(
  context: Context,
  input: Input,
  flag: keyof typeof LITERAL,
  find: Find,
): Promise<string | undefined> {
  const name = input.text(flag);
  if (name === undefined) return name;
  await noteUnknownId(context, name, flag, find);
  if (isId(name)) return name;
  const found = await find(name, flag);
  const [first, ...others] = found?.matches ?? [];
  if (first === undefined && !LITERAL[flag].test(name))
    context.terminal.note(
      `Note: ${found ? unknownName(name, flag, found) : `the agent cannot look up '${name}'; give --${flag} an id.`}`,
    );
  const sentences = [
    ...(first?.former_name === undefined
      ? []
      : [`'${name}' is a former name of ${first.kind} ${first.name}.`]),
    ...(others.length === 0 ? [] : [`'${name}' is interpreted as ${first?.id}.`]),
    ...others.map(({ id, name: now, former_name }) =>
      former_name === undefined
        ? `It is also the name of ${id}.`
        : `That name also used to belong to ${id}, which is now called ${now}.`,
    ),
  ];
  if (sentences.length > 0) context.terminal.note(printable(`Note: ${sentences.join(' ')}`));
  return first?.id ?? name;
}

/** Both ends belong to the range. */
export interface Range {
  readonly since: string | undefined;
  readonly until: string | undefined;
}

export function readBound(
  context: Context,
  input: Input,
  flag: 'since' | 'until' | 'at',
): string | undefined {
  const given = input.text(flag);
  return given === undefined
    ? undefined
    : readMoment(context, given, flag, flag === 'since' ? 'first' : 'last');
}

export const readRange = (context: Context, input: Input): Range => ({
  since: readBound(context, input, 'since'),
  until: readBound(context, input, 'until'),
});

/** ` since 2026-03-01 00:00:00 UTC until position 40`, or nothing. */
export const rangeText = ({ since, until }: Partial<Range>): string =>
  `${since === undefined ? '' : ` since ${momentLabel(since)}`}${until === undefined ? '' : ` until ${momentLabel(until)}`}`;

/** The likely mistake in a filter that matched nothing, with a space before it; else nothing. */
export function emptyHint({
  since,
  until,
  actor,
}: Partial<Range> & { readonly actor?: string | undefined }): string {
  if (since !== undefined && until !== undefined && isPosition(since) === isPosition(until))
    if (isPosition(since) ? Number(since) > Number(until) : since > until)
      return ' --since is later than --until.';
  if (actor?.startsWith('peer_'))
    return " The --actor flag matches the credential that made a change. To filter by host, use 'arctic events list --origin PEER'.";
  return '';
}
