/** `peers waiting` and `peers admit`. */
import { spelledNetworks } from '../../projections/sites/mappings.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isCidr } from '../../src/vocabulary/net/cidr.ts';
import { realPart } from '../../src/vocabulary/net/mapping.ts';
import { overlaps } from '../../src/vocabulary/net/route-choice.ts';
import type { Answer } from '../answers.ts';
import { pick } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { Failure, usageFailure } from '../failure.ts';
import { showTime } from '../fields.ts';
import { printable } from '../output/terminal.ts';
import { type WaitingHost, waitingHostText } from '../text/waiting-hosts.ts';

type Site = Answer<'GET /v1/sites/:id'>;

export const list: Run = async (context) => {
  const { hosts } = await (await context.client()).get('/v1/waiting-hosts');
  await context.output.table(
    hosts,
    [
      { title: 'HOST', value: ({ id }) => id },
      { title: 'NAME', value: ({ name }) => name, shrinkTo: 8 },
      { title: 'ADDRESS', value: ({ address }) => address },
      { title: 'MAC', value: ({ macs }) => macs[0] ?? '-' },
      { title: 'LAN', value: ({ lans }) => lans.join(',') || '-', shrinkTo: 18 },
      { title: 'SINCE', value: (row) => showTime(row, 'since'), dispensable: 1 },
    ],
    'No host waits at this member.',
  );
  return EXIT.success;
};

/** A host chooses its name and its MAC addresses itself, so they never outrank an ID or an address. */
function findHost(hosts: readonly WaitingHost[], wanted: string): WaitingHost {
  const mac = wanted.toLowerCase().replaceAll('-', ':');
  const proven = hosts.filter(({ id, address }) => id === wanted || address === wanted);
  const mayBeClaimed = proven.length === 0 && !/^([0-9a-f]{8}|[\d.]+)$/.test(wanted);
  const found = mayBeClaimed
    ? hosts.filter(({ name, macs }) => name === wanted || macs.includes(mac))
    : proven;
  const [only, another] = found;
  if (another !== undefined)
    throw usageFailure(
      `${found.length} waiting hosts match '${wanted}'. Give the ID from 'arctic peers waiting'.`,
    );
  if (only !== undefined) return only;
  throw new Failure(
    EXIT.general,
    `no host '${wanted}' waits here. A host waits at the member that issued its invitation, where 'arctic peers waiting' lists it.`,
  );
}

/** The gateway that the operator has named, or else the only one that does not respond. */
function replacedIn({ name, gateways }: Site, named: string | undefined) {
  const found = gateways.filter((one) => (named ? [one.id, one.name].includes(named) : !one.is_reachable));
  if (named !== undefined && found.length === 0)
    throw usageFailure(`--replace: '${named}' is no gateway of site ${name}. Check 'arctic sites list'.`);
  return found.length === 1 ? found[0] : undefined;
}

export const admit: Run = async (context, input) => {
  const client = await context.client();
  const host = findHost((await client.get('/v1/waiting-hosts')).hosts, input.arg(0));
  const { sites } = await client.get('/v1/sites');
  const id = pick('site', input.text('site') ?? '', sites);
  const site = sites.find((one) => one.id === id) as Site;
  const named = input.text('replace');
  const old = replacedIn(site, named);
  if (old !== undefined && named === undefined)
    await context.confirm(
      printable(
        `The gateway ${old.name} does not respond. Remove it from the cluster, and put ${host.id} in its place?`,
      ),
    );
  const invitation = await client.post(`/v1/waiting-hosts/${host.id}/admit`, {
    body: { site: site.id, replaces: old?.id },
  });
  const place = old ? `in place of the gateway ${old.name}` : 'as a gateway';
  await context.output.either(invitation, () =>
    [
      `Admitted ${waitingHostText(host)}.`,
      `It now joins site ${site.name} ${place}. 'arctic sites list' shows the result.`,
    ]
      .map((line) => `${printable(line)}\n`)
      .join(''),
  );
  const networks = spelledNetworks(site).map(realPart);
  if (!host.lans.some((lan) => isCidr(lan) && networks.some((one) => overlaps(one, lan))))
    context.terminal.note(
      printable(
        `Warning: the host reports no LAN in the networks of site ${site.name}, ${networks.join(', ')}. Check that it is the right host.`,
      ),
    );
  return EXIT.success;
};
