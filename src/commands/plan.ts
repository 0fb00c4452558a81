/** Runs the decisions of `POST /v1/changes` without a log, and with peers that have yet to join. Pure. */
import { encodeTime } from 'ulid';
import { GATED_VERSION } from '../../events/release.ts';
import { oneSettingEach } from '../../events/shared-settings.ts';
import type { Networks } from '../../projections/effect/effect.ts';
import { Fold } from '../../projections/fold.ts';
import type { LicenseDocumentView, PeerView, Views } from '../../projections/views.ts';
import type { PlanAnswer, PlanBody } from '../api/schemas/changes.ts';
import { mapping, type Work } from '../scheduling/slices.ts';
import type { ClusterId, Hlc, PeerId, ServiceId } from '../vocabulary/brand.ts';
import type { Effect, Fate, Named } from '../vocabulary/effect.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { changeOf } from './change-body.ts';
import { type Change, decideChanges } from './changes.ts';
import type { DecisionContext } from './decision.ts';
import { dryRunOf } from './dry-run.ts';
import { concluding } from './execute.ts';
import { requireUpgradedMembers } from './release-gate.ts';
import { stageViews } from './staged-views.ts';

type Host = Pick<DecisionContext, 'now' | 'actor' | 'localPeer' | 'networks'>;

/** For a plan without an agent. */
export const NO_HOST: Host = {
  now: 0,
  actor: { kind: 'recovery', id: null, address: null },
  localPeer: '' as PeerId,
};

/** A cluster that has nothing yet. Its license is checked when it is bootstrapped. */
export function emptyViews(): Views {
  const { views } = stageViews(new Fold());
  const cluster = { ...views.cluster(), cluster_id: '' as ClusterId };
  const license = { max_services: Infinity, expires_at: '9999-01-01T00:00:00.000Z' } as LicenseDocumentView;
  return { ...views, cluster: () => cluster, license: () => license };
}

/** The admission checks the release of each host. */
export function withJoining(views: Views, joining: readonly (Named & Pick<PeerView, 'role'>)[]): Views {
  const peers = joining.map(
    (peer): PeerView => ({
      ...{ ...peer, id: peer.id as PeerId, membership: 'member', agent_version: GATED_VERSION },
      ...{
        public_key: '',
        address: '',
        endpoints: [],
        api_access: 'open',
        registered: false,
        departures: [],
      },
      ...{ last_seq: undefined, created_at: '', joined_hlc: '' as Hlc, version: 0 },
    }),
  );
  return peers.length === 0 ? views : stageViews(views, peers).views;
}

/** A plan writes nothing, so another command's lock does not hold it back, and a counter can make its IDs. */
export function planContext(views: Views, host: Host): DecisionContext {
  const { lock } = views.cluster();
  let count = 0;
  return {
    ...host,
    fence: lock && lock.expires_at_ms > host.now ? lock.fence : undefined,
    ids: { ulid: () => encodeTime(host.now) + String(++count).padStart(16, '0') },
    fraction: () => (++count % 31) / 31,
  };
}

/** The change will draw other IDs and numbers. So a new peer or service has its name for an ID, and a new route or rule has no number. */
function withoutDrawnIds(effect: Effect, views: Views): Effect {
  const named = ({ id, name }: Named): Named => {
    const isNew =
      /^(peer|svc)_/.test(id) && !(views.peers.get(id as PeerId) ?? views.services.get(id as ServiceId));
    return { id: isNew ? name : id, name };
  };
  const planned = ({ outcome, hops, denied_by }: Fate): Fate => ({
    outcome,
    hops: hops.map(({ service, route, exits, ...hop }) => ({
      service: named(service),
      route: route !== null && views.routes.byNumber(service.id as ServiceId, route) ? route : null,
      exits: exits.map(named),
      ...hop,
    })),
    ...(denied_by && {
      denied_by: {
        ...denied_by,
        id: views.accessRules().some(({ key }) => key === denied_by.key) ? denied_by.id : null,
      },
    }),
  });
  return {
    ...effect,
    changes: effect.changes.map((one) => ({ ...one, entry: named(one.entry), after: planned(one.after) })),
    unknown_networks: effect.unknown_networks.map(named),
  };
}

/** The caller has just listed the routes, so a number means the route that has it today, even if another one had it too. */
function asListed(views: Views, change: Change): Change {
  if (!('number' in change) || typeof change.number !== 'number') return change;
  return { ...change, number: views.routes.byNumber(change.service, change.number)?.key ?? change.number };
}

export function* planning(present: Views, body: PlanBody, host: Host, networks: Networks): Work<PlanAnswer> {
  const views = withJoining(present, body.joining ?? []);
  const context = planContext(views, host);
  try {
    const decision = yield* decideChanges(
      views,
      yield* mapping(body.changes, (one) => asListed(views, changeOf(one))),
      context,
      body.keep_services,
    );
    const events = (yield* mapping(decision.events, oneSettingEach)).flat();
    requireUpgradedMembers(present, events);
    const dryRun = yield* dryRunOf(
      views,
      events.concat(yield* concluding(views, events, body.covers ?? [], context)),
    );
    return { effect: withoutDrawnIds(yield* dryRun.effect(networks), present) };
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    return { refusal: { code: error.code, message: error.message } };
  }
}
