/** What `compose init` writes: a file that is valid as it stands and shows everything a file can say. */
export const template = (schema: string | undefined): string => `${
  schema === undefined ? '' : `# yaml-language-server: $schema=${schema}\n`
}# A cluster as a file. 'arctic compose diff' shows what would change, 'arctic compose apply' changes it.
version: v1

# Bootstraps peers that are not bootstrapped yet; relative to this file.
license: license.json

# To connect offices in both directions, list them as sites. They need no services.
# sites:
#   - { name: london, hub: true, networks: [10.1.0.0/16] }
#   - name: paris
#     gateways: [paris] # one or two peers; by default the peer with the site's name
#     networks: [192.168.100.0/24]
#     standby_hub: true # takes over from the hub; or links: [rome] to keep a direct path between two branches up
# branches_reach: all # or hub: branches do not reach each other
# direct_paths: auto # or off: traffic between branches stays on the hub

peers:
  # The name is what services refer to; the other peers reach the API at the address.
  - name: london
    address: 10.0.0.1:8080
  - name: paris
    address: 10.0.0.2:8080
    # api_access: internal   # its API accepts only its own recovery token

services:
  - name: london-paris
    source_peer: london
    target_peer: paris
    transport_type: tcp # or kcp, or auto, which chooses based on the path
    # on_failure: direct        # bypass Arctic, NOT encrypted, in an outage; a new service has reject
    # keep_source: true         # servers see the client's address; needs client_networks on the source peer
    # interface:
    #   enabled: true
    #   ipv4: 10.1.0.5/24
    # qos:
    #   bandwidth_limit_mbps: 100   # each direction; 0 is unlimited
    #   class: low                  # or normal or high: the share of a saturated path
    # use_standby: false            # never use a standby uplink; needs on_failure: reject
    routes:
      - priority: 100
        dest_cidr: 192.168.100.0/24
        # source_cidr: 10.1.0.0/16
        # dest_site: paris # in place of dest_cidr; also source_site
`;
