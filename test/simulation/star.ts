/** The wizard's cluster in the simulator: one full member, and limited branches that nobody can dial. */
import { decideRemovePeer } from '../../src/commands/peers.ts';
import { REACH, rolesScene } from './roles-scene.ts';
import type { Node } from './world.ts';

export function starScene(seed: number) {
  const scene = rolesScene(seed, { isAlone: true });
  const { world, hq } = scene;
  const offline = new Set<Node>();
  world.groups = (node) => (offline.has(node) ? node.index + 1 : 0);
  let changes = 0;

  const accepts = (node: Node): boolean => node.running.holdReason() === undefined;
  return {
    ...scene,
    offline,
    accepts,
    /** Waits until the host accepts changes; false after two minutes. */
    untilAccepts: (node: Node): boolean => world.until(() => accepts(node), 120_000),
    branch(): Node {
      const node = scene.host();
      for (const other of world.nodes) world.undialable.add(`${other.index}>${node.index}`);
      const result = world.tryJoin(node, hq.address, scene.invite(hq, { role: 'limited', reach: REACH }));
      if (result instanceof Error) throw result;
      world.time.advance(5_000);
      return node;
    },
    /** Makes a change as the API would, and returns its label. */
    change(node: Node): string {
      if (!accepts(node)) throw new Error(`seed ${seed}: ${node.running.holdReason()}`);
      changes += 1;
      node.write(`v1.8.${changes}`);
      return `v1.8.${changes}`;
    },
    remove: ({ peerId }: Node) =>
      scene.run(hq, (views, at) => decideRemovePeer(views, peerId, hq.log.versionVector()[peerId] ?? 0, at)),
  };
}

export const holds = (node: Node, label: string): boolean =>
  node.config().some((event) => event.type === 'peer.updated' && event.data.version === label);
