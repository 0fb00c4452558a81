/** An operator's own record of the rights that were taken away, to compare with what each host believes. */

import { isLimited } from '../../projections/roles.ts';
import { decideCreateCredential, decideRevokeCredential } from '../../src/commands/credentials.ts';
import { decideRemovePeer } from '../../src/commands/peers.ts';
import { hashSecret } from '../../src/identity/secrets.ts';
import type { ClientId, PeerId } from '../../src/vocabulary/brand.ts';
import type { rolesScene } from './roles-scene.ts';
import type { Node } from './world.ts';

export function rightsIn({ run, setRole }: Pick<ReturnType<typeof rolesScene>, 'run' | 'setRole'>) {
  const revoked = new Set<ClientId>();
  const out = new Set<PeerId>();
  const limited = new Set<PeerId>();
  return {
    revoked,
    out,
    limited,
    credential: (by: Node): ClientId =>
      run(by, (views, at) =>
        decideCreateCredential(
          views,
          { scopes: undefined, callerScopes: ['admin'], secretHash: hashSecret('secret') },
          at,
        ),
      ),
    revoke(by: Node, id: ClientId): void {
      run(by, (views, at) => decideRevokeCredential(views, id, null, at));
      revoked.add(id);
    },
    remove(by: Node, { peerId }: Node): void {
      run(by, (views, at) => decideRemovePeer(views, peerId, by.log.versionVector()[peerId] ?? 0, at));
      out.add(peerId);
    },
    limit(by: Node, node: Node): void {
      setRole(by, node, { role: 'limited' });
      limited.add(node.peerId);
    },
    /** The first right that works again on this host. */
    returnedAt({ views, index, machine }: Node): string | undefined {
      const works = (id: string): boolean => machine !== undefined && !machine.locksOut?.(id);
      for (const id of revoked)
        if (views.credentials.get(id)?.revoked === false && works(id))
          return `${id} signs in at host ${index}`;
      for (const id of out)
        if (views.peers.get(id)?.membership === 'member' && works(id))
          return `${id} is a member at host ${index}`;
      for (const id of limited)
        if (views.peers.get(id)?.membership === 'member' && !isLimited(views, id) && works(id))
          return `${id} is full at host ${index}`;
      return undefined;
    },
  };
}
