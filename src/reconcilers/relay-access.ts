/** Gives the access rules the form in which the TCP engine takes them. Pure. */

import type { DesiredAccess } from '../../projections/desired/contract.ts';
import { encodeChoice } from '../../projections/desired/engine-choice.ts';
import { sha256 } from '../../projections/digest.ts';
import type { TproxyAccess } from '../engines/tproxy/contract.ts';
import { counterOf } from '../rules/access/counters.ts';
import { rangesOf } from '../vocabulary/net/ranges.ts';

export const toTproxyAccess = (access: DesiredAccess | undefined): TproxyAccess | undefined =>
  access && {
    digest: sha256(JSON.stringify(access)),
    listed: rangesOf(access.listed),
    rules: access.rules
      .filter(({ protocol, isLogOnly }) => !isLogOnly && (protocol ?? 'tcp') === 'tcp')
      .map(({ key, action, ports, sources, origins, destinations }) => ({
        counter: counterOf(key),
        denies: action === 'deny',
        choice: encodeChoice({ ports }, 'ipv4'),
        sources: rangesOf(sources),
        origins,
        destinations: rangesOf(destinations),
      })),
    senders: [
      { peerId: '', site: access.site },
      ...access.peers.map(({ peer_id, site, limited_to }) => ({
        peerId: peer_id,
        site,
        limitedTo: limited_to && rangesOf(limited_to),
      })),
    ],
  };
