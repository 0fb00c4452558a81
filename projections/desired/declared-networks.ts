/** The client networks of the cluster, as one entry sees them. Pure. */
import type { PeerId } from '../../events/brand.ts';
import type { PeerView } from '../views.ts';
import type { Terms } from './local-networks.ts';
import { type Ends, namedExits } from './relevant.ts';

export interface Declared {
  /** The entry's client networks, which are those of its site. */
  readonly own: readonly string[];
  /** Those of all other sites. */
  readonly others: readonly string[];
}

export const UNDECLARED: Declared = { own: [], others: [] };

type Owner = Pick<PeerView, 'id' | 'membership' | 'site_id' | 'client_networks'>;

/** A site keeps its networks without a gateway. Any other peer loses them when it leaves. */
export function declaredAt(peers: readonly Owner[], entry: PeerId): Declared {
  const self = peers.find(({ id }) => id === entry);
  const isOther = ({ id, membership, site_id }: Owner): boolean =>
    site_id === undefined ? membership === 'member' && id !== entry : site_id !== self?.site_id;
  let others: readonly string[] | undefined;
  return {
    own: self?.client_networks ?? [],
    // A preview asks for every entry of the cluster, and few of them need this.
    get others() {
      others ??= peers.filter(isOther).flatMap(({ client_networks = [] }) => client_networks);
      return others;
    },
  };
}

export const termsOf = (service: Ends, declared: Declared): Terms => ({
  exits: namedExits(service),
  on_failure: service.on_failure,
  declared,
});
