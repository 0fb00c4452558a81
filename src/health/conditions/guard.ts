import { asOperator, asRoot, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Condition } from '../contract.ts';
import { of } from './of-facts.ts';

const GUARD = 'the guard (the firewall rules that block unencrypted traffic)';
/** A service may have hundreds of routes. */
const MAX_NAMED = 5;

export const GUARD_CONDITIONS: readonly Condition[] = [
  {
    code: 'guard-kept',
    severity: 'warning',
    area: 'services',
    summary:
      "This host's configuration is older than its saved guard, usually because the host was " +
      'restored from a backup. The guard is the set of firewall rules that blocks unencrypted ' +
      'traffic. The agent leaves those rules unchanged.',
    detect: of(
      'guard',
      ({ kept }) =>
        kept && {
          text: `the event log is older than ${GUARD}. The agent does not update those firewall rules until it has fetched the missing events.`,
          steps: [
            step('Wait until this host has fetched its missing events from another member.'),
            asOperator(
              'If no member has the missing events, stop waiting for them. The firewall rules are then updated the next time you change a service or route on this host.',
              'arctic cluster resume',
            ),
          ],
        },
    ),
  },
  {
    code: 'guard-unsaved',
    severity: 'warning',
    area: 'services',
    summary:
      'The agent cannot save the firewall rules that block unencrypted traffic (the guard), so the next boot would load outdated rules.',
    detect: of(
      'guard',
      ({ unsaved }) =>
        unsaved !== undefined && {
          text: `the next boot would load an outdated copy of ${GUARD}: ${unsaved}`,
          steps: [step('Fix the reported error. The agent tries to save the rules again every 10 s.')],
        },
    ),
  },
  {
    code: 'guard-full',
    severity: 'warning',
    area: 'services',
    summary:
      'The firewall rules that block unencrypted traffic (the guard) keep a table of client addresses, and that table is nearly full.',
    detect: of(
      'guard',
      ({ full }) =>
        full && {
          text:
            `${GUARD} tracks nearly 65,535 client addresses on this exit. At that limit, new clients can no ` +
            'longer reach programs on this host, or use services that keep client addresses.',
          steps: [
            asRoot('Look for spoofed addresses.', 'nft list table inet arctic_guard'),
            step("Set each route's source network to the network that the clients are in."),
          ],
        },
    ),
  },
  {
    code: 'guard-network-lost',
    // The network may be one that no service uses. Traffic that fails raises its own warning.
    severity: 'info',
    area: 'services',
    summary:
      'An attached network is down. Arctic drops decrypted traffic for that network, so that the traffic cannot leak out over the default route.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ guard }) =>
      guard &&
      (guard.lost ?? [])
        .filter(({ cidr }) => !guard.lostLans?.some((one) => one.cidr === cidr))
        .map(({ cidr, interface: name }) => ({
          subject: cidr,
          text: `this host has lost its network ${cidr} on ${name}. Arctic drops decrypted traffic for that network, so that the traffic cannot leak out over the default route.`,
          steps: [
            asRoot(`If ${name} is down, bring it up again.`, `ip link set ${shellWord(name)} up`),
            asRoot('If only the route is gone, add it again.', `ip route add ${cidr} dev ${shellWord(name)}`),
            asRoot(
              "If you moved or retired the network on purpose, add a temporary static route to it. The agent then stops dropping that network's traffic, and you can delete the route.",
              `ip route add ${cidr} via GATEWAY`,
            ),
          ],
        })),
  },
  {
    code: 'guard-network-unrouted',
    // A network is often added to a site before it is built.
    severity: 'info',
    area: 'services',
    summary:
      "A gateway has no route to one of its site's networks. Arctic drops decrypted traffic for that network, so that the traffic cannot leak out over the default route.",
    symptoms: ['Traffic is not being routed'],
    detect: ({ guard }) =>
      guard &&
      (guard.unrouted ?? []).slice(0, MAX_NAMED).map((cidr) => ({
        subject: cidr,
        text: `this gateway has no route to ${cidr}, a network of its site. Arctic drops traffic from other sites to that network, because the default route would send it out unencrypted.`,
        steps: [
          step('If the network is on a port of this host, bring that port up.'),
          asRoot(
            'If it is behind a router of this site, add a route for it.',
            `ip route add ${cidr} via GATEWAY`,
          ),
        ],
      })),
  },
  {
    code: 'guard-spoofed-packets',
    // Anybody on the uplink can send such a packet.
    severity: 'info',
    area: 'services',
    summary:
      'Unencrypted packets have arrived from an address whose traffic must come through Arctic, and the guard has dropped them.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ guard }) =>
      guard &&
      (guard.spoofed ?? []).flatMap(({ interface: name, packets, sample }) =>
        sample === undefined
          ? []
          : {
              subject: name,
              text: `Arctic has dropped ${packets} unencrypted packet${packets === 1 ? '' : 's'} on ${name}, such as one from ${sample.source} to ${sample.destination}. That traffic must arrive through Arctic, because its service has reject.`,
              steps: [
                step(
                  "If the sender is at another site, make sure that its traffic passes that site's gateway.",
                ),
                step('If the address is forged, no action is needed.'),
              ],
            },
      ),
  },
  {
    code: 'guard-network-unknown',
    // An exit beside its router, and one that leads to the internet, rightly use their default route.
    severity: 'info',
    area: 'services',
    summary:
      'An exit has only its default route for a destination of a service with `reject`. Decrypted traffic takes that route, and Arctic cannot tell whether it stays in the site.',
    detect: ({ guard }) =>
      guard &&
      (guard.unknown ?? []).slice(0, MAX_NAMED).map((cidr) => ({
        subject: cidr,
        text: `this exit knows no attached network for ${cidr}, a destination of a service with reject. Decrypted traffic for that network takes the default route.`,
        steps: [
          step('If the network is on a port of this host, bring that port up.'),
          asRoot(
            'If it is behind a router of this site, add a route for it.',
            `ip route add ${cidr} via GATEWAY`,
          ),
          step('If the traffic is meant for the internet, no action is needed.'),
        ],
      })),
  },
];
