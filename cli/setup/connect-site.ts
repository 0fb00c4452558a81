/** Makes this host the gateway of its site, and finds out whether the site is connected. */

import { hiddenAt, hiddenNetworks, unaddressed } from '../../projections/sites/mappings.ts';
import type { Finding } from '../../src/health/contract.ts';
import { formatAddress, splitAddress } from '../../src/vocabulary/net/address.ts';
import { isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { asOperator } from '../../src/vocabulary/remedy.ts';
import type { Service } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { patiently } from '../compose/patience.ts';
import { Failure, toFailure } from '../failure.ts';
import type { Plan, SitePlan, Work } from './answers.ts';
import { untilTrue } from './background.ts';
import { readSites, untilApplied } from './carry-out.ts';
import { insideFault } from './checks.ts';
import { lansOf } from './lans.ts';
import { diagnose } from './outcome.ts';
import { dialedAddresses, siteStep } from './placement.ts';
import { prove } from './prove.ts';
import { destinationsOf, type Surroundings } from './service-interview.ts';
import { causesIn, type Outcome } from './verdict.ts';
import { refuseFlag, type World } from './world.ts';

const CONNECT_LIMIT_MS = 30_000;

async function carryOut(
  { did }: Work,
  client: Client,
  site: SitePlan,
  local: readonly string[],
): Promise<void> {
  const { kind, networks, sharedAddress: shared_address, branchesReach: branches_reach } = site;
  const { own, layout } = await readSites(client);
  if (own === undefined) {
    const body = {
      shared_address,
      ...(kind !== 'gateway' && { networks }),
      ...(local.length > 0 && { local_networks: local }),
    };
    const { name } = await (kind === 'hub'
      ? client.post('/v1/sites', { body })
      : client.post('/v1/sites/join', { body }));
    did(
      kind === 'gateway'
        ? `made this host a gateway of site ${name}`
        : `created site ${name} with ${networks.join(', ') || 'no networks'}`,
    );
  }
  if (kind === 'hub' && layout?.branches_reach !== branches_reach) {
    await client.post('/v1/sites/connect', { body: { branches_reach } });
    did('made this site the head office');
  }
  await untilTrue(
    'the site does not arrive at this host',
    CONNECT_LIMIT_MS,
    async () => (await readSites(client)).own !== undefined,
  );
}

export async function connectSite(
  work: Work,
  client: Client,
  site: SitePlan,
  local: readonly string[],
): Promise<void> {
  try {
    await patiently(work.context.clock, () => carryOut(work, client, site, local));
  } catch (error) {
    const { exit, message } = toFailure(error);
    throw new Failure(
      exit,
      `${message}\nThis host is set up, but its site is not connected. Run 'arctic setup' again; it remembers your choices.`,
    );
  }
}

/** Only the entry of a service knows whether it carries traffic. Gives the reason if it does not. */
async function faultOf(
  work: Work,
  client: Client,
  service: Service,
  self: string | undefined,
): Promise<string | undefined> {
  const { id, name, source_peer_id: entry, target_peer_id: exit } = service;
  const headers = entry === self ? {} : { 'x-arctic-peer': entry };
  let reason: string | undefined;
  try {
    await patiently(work.context.clock, () =>
      untilApplied(work, client, id, { name, target: entry === self ? exit : entry }),
    );
    work.context.terminal.status('checking both directions ...');
    await untilTrue(`service ${name} carries no traffic`, CONNECT_LIMIT_MS, async () => {
      const { verdict } = await client.get(`/v1/services/${id}`, { headers });
      reason = `service ${name}: ${verdict?.text}`;
      return verdict?.traffic === 'carried' && verdict.waits_for === null;
    });
    return undefined;
  } catch (error) {
    return reason ?? toFailure(error).message;
  } finally {
    work.context.terminal.status('');
  }
}

/** The API of the exit, at its address in the far site, is the only server there that setup knows. */
async function gatewayAddress(
  { peers, networksOf }: Surroundings,
  service: Service,
  own: readonly string[],
): Promise<string | undefined> {
  const exit = peers.find(({ id, state }) => id === service.target_peer_id && state === 'active');
  if (exit === undefined) return undefined;
  const lan = (await networksOf(exit.id)).find(
    ({ cidr }) =>
      destinationsOf(service).some((far) => isWithin(cidr, far)) &&
      own.some((one) => one.includes(':') === cidr.includes(':')),
  );
  return lan && formatAddress({ host: lan.address, port: splitAddress(exit.address).port });
}

/** Undefined unless this host is a gateway, and the sites have a hub. */
export async function findSiteOutcome(
  work: Work,
  world: World,
  plan: Plan,
  client: Client,
  around: Surroundings,
): Promise<Outcome | undefined> {
  const { own, hub, sites, layout } = await readSites(client);
  if (own === undefined || hub === undefined || layout === null) return undefined;
  const { peers, services } = around;
  const self = peers.find(({ is_local }) => is_local);
  const others = sites.filter((one) => one !== own);
  const isHidden = hiddenAt(own);
  const allowed = own.is_hub || layout.branches_reach === 'all' ? others : [hub];
  const reached = allowed.flatMap((one) => {
    const networks = one.networks.filter((cidr) => !isHidden(cidr));
    return networks.length === 0 && one.networks.length > 0 ? [] : { ...one, networks };
  });
  const links = services.filter(({ id }) => sites.some((one) => one.services.some((link) => link.id === id)));
  const outward = links.filter(({ source_peer_id }) => source_peer_id === self?.id);
  const wanted = outward.length === 0 ? undefined : world.input.text('prove');
  const outside = wanted && insideFault(wanted, outward.flatMap(destinationsOf).join());
  // Another service of this gateway may lead to that address.
  if (outside) return plan.site ? refuseFlag('prove', outside) : undefined;
  const isUp = (peer: string) => peers.some(({ id, state }) => id === peer && state === 'active');
  // The hub tries one branch: another one that is switched off is no fault of this host.
  const service = outward.find((one) =>
    wanted ? !insideFault(wanted, destinationsOf(one).join()) : !own.is_hub || isUp(one.target_peer_id),
  );
  const step = await siteStep(
    own,
    { destinations: reached.flatMap(({ networks }) => networks), dialed: dialedAddresses(peers) },
    world.input.text('placement'),
  );
  const outcome: Outcome = {
    name: self?.name ?? '',
    peers: peers.length,
    findings: [],
    site: {
      name: own.name,
      networks: own.networks,
      hub: hub.name,
      // Two branches behind NAT never see each other directly.
      reached: reached.map(({ name, networks, state }) => ({
        name,
        networks,
        isUp: !own.is_hub || state === 'connected',
      })),
      sameSubnet: allowed.flatMap((one) => (one !== hub && unaddressed(own, one).length > 0 ? one.name : [])),
      leftOut: lansOf(world, plan).filter(
        (cidr) =>
          !own.local_networks?.includes(cidr) &&
          !hiddenNetworks(own).some((one) => overlaps(one, cidr)) &&
          !sites.some(({ networks }) => networks.some((one) => overlaps(one, cidr))),
      ),
      local: own.local_networks,
      sharedAddress: own.shared_address,
      step,
    },
  };
  if (service === undefined) return outcome;

  const { id, name, target_peer_id: exitId } = service;
  const exit = peers.find((peer) => peer.id === exitId)?.name ?? '';
  const both = [
    service,
    ...links.filter((one) => one.source_peer_id === exitId && own.gateway_ids.includes(one.target_peer_id)),
  ];
  const fault = (await Promise.all(both.map((one) => faultOf(work, client, one, self?.id)))).find(Boolean);
  const address = fault ? undefined : (wanted ?? (await gatewayAddress(around, service, own.networks)));
  const proof = address === undefined ? undefined : await prove(work, service, address);
  const found = await diagnose(
    work.context,
    [
      exit,
      own.name,
      ...both.map((one) => one.name),
      ...unaddressed(own, hub).map((cidr) => `${cidr} of ${hub.name}`),
    ],
    proof?.proved === false,
  );
  // Hosts that use another router get their routes after setup, so a missing one is the next step, and no failure.
  const findings = found.flatMap((one): readonly Finding[] => {
    if (one.code === 'site-same-subnet' && !own.is_hub && hub.networks.every(isHidden))
      return [{ ...one, severity: 'critical' }];
    if (one.code !== 'service-no-way-back') return [one];
    return one.subject !== name && step.length > 0 ? [] : [{ ...one, severity: 'warning' }];
  });
  const onFailure = both.every(({ on_failure }) => on_failure === 'reject') ? 'reject' : 'direct';
  if (!wanted && proof?.proved)
    work.context.terminal.note(`${work.context.output.style.green('*')} tested a connection to ${address}`);
  return {
    ...outcome,
    service: {
      id,
      name,
      exitId,
      exit,
      destinations: destinationsOf(service),
      onFailure,
      hasReverse: true,
      keepsSource: both.every(({ keep_source }) => keep_source),
    },
    findings,
    obstacle:
      fault && causesIn(findings).length === 0
        ? {
            text: fault,
            steps: [asOperator('Look for the cause, here and at the other site.', 'arctic doctor')],
          }
        : undefined,
    // The exit's firewall may close its API to other sites, so only the operator's own test can fail setup.
    proof: wanted ? proof : undefined,
  };
}
