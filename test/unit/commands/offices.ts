/** A head office with a real log, whose branches join by invitation. `as` sends a command in the name of a limited member. */

import { matchesOf } from '../../../projections/sites/matches.ts';
import { decideAdmitOnTerms } from '../../../src/commands/admission-terms.ts';
import { decideChanges } from '../../../src/commands/changes.ts';
import {
  decideAdmission,
  decideCreateInvitation,
  requireInvitation,
} from '../../../src/commands/invitations.ts';
import { changingSites } from '../../../src/commands/sites/connections.ts';
import { joinSite } from '../../../src/commands/sites/join.ts';
import { transactionOn } from '../../../src/commands/staged-views.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { newIdentity } from '../local-peer.ts';
import { createGiven, OPERATOR } from './given.ts';

export function createOffices(t, isConnected = true) {
  const host = createGiven(t, { nodes: 200, services: 1_000 });
  const { views, run, given, executor } = host;
  const runs = (entity, version) => given({ type: 'peer.updated', entity, data: { version } });
  const execute = (decide, { as, covers } = {}) =>
    executor.execute(
      {
        actor: OPERATOR,
        correlationId: `cor_${host.ids.ulid()}`,
        covers,
        site: as && { id: as, spend() {} },
      },
      decide,
    ).events;
  const change = (one, options?) =>
    execute((now, at) => atOnce(decideChanges(now, [one].flat(), at)), options);
  const invite = (terms = {}) =>
    run((now, at) =>
      decideCreateInvitation(
        now,
        { ...terms, secretHash: `sha256:${'A'.repeat(43)}`, lifetimeMs: 3_600_000 },
        at,
      ),
    ).result;

  function admit(name, invitation = invite(), version = '2.0.0') {
    const { peerId: peer_id, publicKey } = newIdentity();
    const public_key = Buffer.from(publicKey).toString('base64');
    const address = `${name}.example:8080`;
    const candidate = {
      peer_id,
      public_key,
      name,
      address,
      endpoints: [`http://${address}`],
      invited: true,
      version,
    };
    // As in gossip, the executor does not see an admission.
    const { result: events } = run((now, at) => ({
      events: [],
      result: decideAdmitOnTerms(now, candidate, requireInvitation(now, invitation), at).events,
    }));
    host.log.append([...events, { type: 'invitation.used', entity: invitation, data: { peer_id } }], {
      actor: OPERATOR,
      correlationId: 'admission',
    });
    runs(peer_id, version);
    return peer_id;
  }

  const hubRoutes: string[] = [];
  const join = (peer, ...networks) =>
    execute(
      (now, at) => {
        const transaction = transactionOn(now);
        atOnce(changingSites(transaction, at, (inner) => joinSite(inner, peer, { networks }, at, hubRoutes)));
        return { events: transaction.events, result: null, isAuthorized: true };
      },
      { as: peer },
    );

  const hq = host.identity.peerId;
  host.bootstrap();
  runs(hq, '2.0.0');
  run((now, at) => decideAdmission(now, true, at));
  if (isConnected)
    change([
      { kind: 'create_site', settings: { name: 'hq', networks: ['10.0.0.0/24'] } },
      { kind: 'connect_sites', settings: {} },
    ]);
  const service = (name) => views.services.list().find((one) => one.name === name);
  return {
    ...host,
    hq,
    hubRoutes,
    execute,
    change,
    invite,
    admit,
    join,
    service,
    branch(name, ...networks) {
      const peer = admit(name);
      join(peer, ...networks);
      return peer;
    },
    update: (id, settings, options?) => change({ kind: 'update_site', id, settings }, options),
    destinations: () =>
      Object.fromEntries(
        views.services.list().map(({ id, name }) => [
          name,
          matchesOf(views, id)
            .map((one) => one.dest_cidr)
            .join(' '),
        ]),
      ),
  };
}
