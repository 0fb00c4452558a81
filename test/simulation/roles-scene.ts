/** A closed cluster in the simulator, whose operators use the real decisions. */
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Views } from '../../projections/views.ts';
import type { Decision, DecisionContext } from '../../src/commands/decision.ts';
import { decideAdmission, decideCreateInvitation } from '../../src/commands/invitations.ts';
import { decideUpdatePeer } from '../../src/commands/peers.ts';
import type { RoleCommand } from '../../src/commands/roles.ts';
import { createInvitationSecret } from '../../src/identity/invitation.ts';
import { hashSecret } from '../../src/identity/secrets.ts';
import { createIds } from '../../src/vocabulary/ids.ts';
import { type Node, SYSTEM_CONTEXT, World } from './world.ts';

export const REACH = ['10.2.0.0/16'];

/** `isAlone`: `second` stays outside, so `hq` is the only full member. */
export function rolesScene(
  seed: number,
  { isAlone = false, version: usual = 'v1.11.0', rests = false } = {},
) {
  const world = new World(seed);
  const { random } = world;
  const clock = world.time.clock(() => 0);
  const ids = createIds({ clock, random });

  function run<R>(node: Node, decide: (views: Views, context: DecisionContext) => Decision<R>): R {
    const at = { now: clock.now(), localPeer: node.peerId, fraction: () => random.fraction() };
    const { events, result } = decide(node.views, { ...SYSTEM_CONTEXT, ...at, ids, fence: undefined });
    node.append(...events);
    return result;
  }

  function host(version = usual, skew = 0, name?: string): Node {
    world.time.advance(10);
    const node = world.add({ version, name, rests });
    node.skew = skew;
    node.bootstrap();
    node.skew = 0;
    node.start();
    return node;
  }

  function settle(): void {
    // Members that report or complete something wait up to a heartbeat.
    world.time.advance(3_000);
    if (!world.until(() => world.converged(), 400_000)) throw new Error(`seed ${seed}: no convergence`);
  }

  function invite(by: Node, role: RoleCommand): string {
    const secret = createInvitationSecret(by.signer.publicKey, random);
    const command = { ...role, secretHash: hashSecret(secret), lifetimeMs: 600_000 };
    run(by, (views, at) => decideCreateInvitation(views, command, at));
    return secret;
  }

  const [hq, second] = [host(), host()];
  if (isAlone) second.kill();
  else world.join(hq, second);
  run(hq, (views, at) => decideAdmission(views, true, at));

  return {
    world,
    ids,
    hq,
    second,
    run,
    host,
    settle,
    invite,
    join(node: Node, role: RoleCommand): Node {
      const result = world.tryJoin(node, hq.address, invite(hq, role));
      if (result instanceof Error) throw result;
      settle();
      return node;
    },
    setRole: (by: Node, { peerId }: Node, role: RoleCommand) =>
      run(by, (views, at) => decideUpdatePeer(views, peerId, role, at)),
  };
}

export const limitOn = ({ peerId }: Node, last_seq = 0): AnyNewEvent => ({
  type: 'peer.limited',
  entity: peerId,
  data: { last_seq, reach: [] },
});
