/** Makes the service, and finds out whether it works. */

import { setTimeout as sleep } from 'node:timers/promises';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { Finding } from '../../src/health/contract.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { asOperator, step } from '../../src/vocabulary/remedy.ts';
import type { Service } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { examine } from '../commands/doctor.ts';
import { patiently } from '../compose/patience.ts';
import type { Context } from '../context.ts';
import { toFailure } from '../failure.ts';
import { replaceCommand, type Succession, serviceNames } from '../members/predecessors.ts';
import { shellWord } from '../output/shell-word.ts';
import type { ServiceAnswer, Work } from './answers.ts';
import { makeService, untilApplied } from './carry-out.ts';
import { otherFamily, ownNetwork, type Sites } from './far-networks.ts';
import { prove } from './prove.ts';
import { type Surroundings, sitesOf } from './service-interview.ts';
import { causesIn, change, concerning, isUndecided, type Obstacle, type Outcome } from './verdict.ts';

/** A new service is bypassed for a moment, until its first carrier is up. */
const SECOND_LOOK_MS = 2_000;

/** The agent needs a few probes to find that a carrier port is closed, and whether links can use the API's port instead. */
const MAX_UNDECIDED_MS = 30_000;

/** `hasFailed`: a connection through the service has just failed. */
export async function diagnose(
  context: Context,
  subjects: readonly string[],
  hasFailed = false,
): Promise<readonly Finding[]> {
  const look = async () => {
    context.terminal.status('checking the path to the other host ...');
    // Setup concerns this host, whatever --url names.
    const { findings } = await examine({ ...context, url: undefined }, { full: false, forwarded: false });
    context.terminal.status('');
    return findings;
  };
  const deadline = context.clock.monotonic() + MAX_UNDECIDED_MS;
  let findings = await look();
  if (concerning(findings, subjects).length > 0) findings = await sleep(SECOND_LOOK_MS).then(look);
  while (isUndecided(findings, subjects, hasFailed) && context.clock.monotonic() < deadline)
    findings = await sleep(SECOND_LOOK_MS).then(look);
  return concerning(findings, subjects);
}

/** Services that still name the peer that this host was before. */
function strandedBy(kept: readonly Succession[]): Obstacle | undefined {
  const one = kept.find(({ isLikely, services }) => isLikely && services.length > 0);
  return (
    one && {
      text: `the old peer ${one.old.name} is still used by ${serviceNames(one.services)}, but no longer carries traffic.`,
      steps: [
        change(
          one.successor.is_local && one.successor.role === 'limited',
          "Move the old peer's services to the new peer.",
          replaceCommand(one),
        ),
      ],
    }
  );
}

/** Why a service that is applied does not take the traffic that it was made for. */
function misfitOf(service: Service, wanted: ServiceAnswer, sites: Sites): Obstacle | undefined {
  if (service.source_peer_id !== sites.self || !namedExits(service).includes(wanted.target))
    return {
      text: `service ${service.name} already exists, but does not carry traffic from this host to ${wanted.targetName}.`,
      steps: [step('Give another name with --service-name.')],
    };
  for (const { id, dest_cidr, include_local } of service.routes) {
    const isWanted = dest_cidr !== null && wanted.destination.split(',').includes(dest_cidr);
    const own = isWanted && include_local === false ? ownNetwork(sites, dest_cidr, wanted.target) : undefined;
    if (own !== undefined)
      return {
        text: `${own.cidr} is this host's own network, on ${own.interface}, so traffic to that network is not carried.`,
        steps: [
          asOperator(
            'Let the route include that network.',
            `arctic routes update ${id} --service ${shellWord(service.name)} --include-local`,
          ),
        ],
      };
  }
  return undefined;
}

/** Makes the service, if there is one, and gathers the facts of the verdict. `kept`: the predecessors that were not replaced. */
export async function findOutcome(
  work: Work,
  client: Client,
  around: Surroundings,
  { wanted, kept }: { wanted: ServiceAnswer | null; kept: readonly Succession[] },
): Promise<Outcome> {
  const { context } = work;
  const { peers, member } = around;
  const host = { name: peers.find(({ is_local }) => is_local)?.name ?? '', peers: peers.length };
  if (wanted === null) {
    const joined = peers.filter(({ id }) => id === member).map(({ name }) => name);
    const findings = joined.length === 0 ? [] : await diagnose(context, joined);
    return { ...host, findings, obstacle: strandedBy(kept) };
  }
  const { id, name } = await patiently(context.clock, () => makeService(work, client, wanted));
  const services = await client.list('/v1/services', 'services');
  const service = await client.get(`/v1/services/${id}`);
  const sites = await sitesOf({ ...around, services }, wanted.target);
  const obstacle = strandedBy(kept) ?? misfitOf(service, wanted, sites);
  const fault = obstacle
    ? undefined
    : await patiently(context.clock, () => untilApplied(work, client, id, wanted)).then(
        () => undefined,
        toFailure,
      );
  const subjects = [name, wanted.targetName];
  let findings = await diagnose(context, subjects);
  const tried =
    wanted.prove && fault === undefined ? await prove(work, { id, name }, wanted.prove) : undefined;
  if (tried?.proved === false && causesIn(findings).length === 0)
    findings = await diagnose(context, subjects, true);
  const [cause] = causesIn(findings);
  const destinations = wanted.destination.split(',');
  const leftOut = otherFamily(sites, destinations);
  const reach = peers.find(({ is_local }) => is_local)?.reach;
  return {
    ...host,
    service: {
      id,
      exitId: wanted.target,
      name,
      exit: wanted.targetName,
      destinations,
      onFailure: service.on_failure === 'reject' ? 'reject' : 'direct',
      ...(service.keep_source && { keepsSource: true }),
      leftOut,
      mayNotRoute:
        !!reach && (service.locked || !leftOut.every((cidr) => reach.some((one) => isWithin(cidr, one)))),
      isLimited:
        (!service.keep_source || service.locked === true) &&
        around.peers.some(({ is_local, role }) => is_local && role === 'limited'),
      isOneWay: !service.keep_source && service.routes.some(({ dest_site }) => dest_site),
      hasReverse: services.some(
        (one) => one.source_peer_id === wanted.target && one.target_peer_id === sites.self,
      ),
    },
    findings,
    obstacle,
    proof: tried?.proved === false && cause ? { proved: false, text: cause.text } : tried,
    fault: fault?.message,
  };
}
