/** The folds with which the releases computed the old and new values in their audit exports. `verify` follows them. */
import { isOlder } from '../../src/vocabulary/version.ts';
import { sharedRowOf } from '../shared-settings.ts';

/** The fold of version 1.4.0 and the fields of its views. Later folds only add fields, so its exports can still be recomputed. */
export const FOLD_OF_1_4 = 231_531_901;
export const FIELDS_OF_1_4: Readonly<Record<string, string>> = {
  lic: 'license_id customer_id issued_at expires_at max_nodes max_services features signature',
  clu: 'cluster_id customer_id name description created_at lock last_fence',
  rte: 'key id service_id priority source_cidr dest_cidr created_at',
  svc: 'id name source_peer_id target_peer_id transport_type requires_interface desired_ipv4_cidr desired_ipv6_cidr fully_transparent bandwidth_limit_mbps on_failure created_at',
  peer: 'id name public_key stated_keys address endpoints api_access membership registered last_seq forked_at departures agent_version created_at',
  cli: 'client_id made_by scopes license_id shared revoked created_at',
};

/** The fold of version 1.5.0. It has today's fields, but did not know the types that add these things. */
export const FOLD_OF_1_5 = 168_654_803;
export const ADDED_SINCE_1_5 = ['credential.issued', 'route.narrow_added'];

/**
 * The folds of the releases, oldest first, each with the config types that the next version added. A release counted those types and
 * the types of the later rows, and did not read them. Add a new type to the last row.
 */
const RELEASED_FOLDS: readonly (readonly [release: string, fold: number, unread: readonly string[]])[] = [
  ['1.4.0', FOLD_OF_1_4, []],
  ['1.5.0', FOLD_OF_1_5, []],
  ['1.6.0', 19_873_633, ['peer.uplinks_set', 'peer.uplinks_announced']],
  ['1.7.0', 58_287_510, ['service.lock_set']],
  [
    '1.8.0',
    113_780_440,
    [
      'peer.history_pinned',
      'history.rewound',
      'history.change_dropped',
      'service.keep_source_set',
      'service.class_set',
      'service.standby_use_set',
      'peer.client_networks_set',
      'invitation.client_networks_set',
    ],
  ],
  [
    '1.9.0',
    48_898_129,
    [
      'site.created',
      'site.updated',
      'site.deleted',
      'site.layout_set',
      'peer.site_set',
      'peer.gateway_activated',
      'route.site_added',
      'route.include_site_set',
    ],
  ],
  [
    '1.10.0',
    150_454_982,
    [
      'service.site_link_set',
      'access.rule_added',
      'access.rule_deleted',
      'site.local_networks_set',
      'site.networks_blocked',
      'site.networks_released',
      'peer.forward_rules_set',
      'site.standby_hub_set',
      'site.link_set',
    ],
  ],
  [
    '1.11.0',
    195_747_214,
    [
      'network.released',
      'token.revoked',
      'invitation.shared',
      'invitation.standby_hub_allowed',
      'invitation.host_admitted',
      'service.connection_set',
      'site.services_retired',
      'site.networks_declared',
      'site.direct_paths_set',
      'access.extended_rule_added',
      'access.extended_rule_deleted',
      'access.rule_expired',
    ],
  ],
];

export const UNREAD_BY_FOLD: ReadonlyMap<number, ReadonlySet<string>> = new Map(
  RELEASED_FOLDS.map(([, fold], at) => [fold, new Set(RELEASED_FOLDS.slice(at).flatMap((row) => row[2]))]),
);

/** Whether the release with this fold only counted the event, because its type or its shared setting came later. */
export function isUnreadBy(fold: number, event: { readonly type: string; readonly data: object }): boolean {
  const since = sharedRowOf(event)?.since;
  return since === undefined
    ? UNREAD_BY_FOLD.get(fold)?.has(event.type) === true
    : RELEASED_FOLDS.some(([release, version]) => version === fold && isOlder(release, since));
}
