import { asRoot, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Condition } from '../contract.ts';
import type { RoutedNetwork, ServiceFacts } from '../facts.ts';
import { changeService } from '../steps.ts';
import { ofServicesWith } from './of-facts.ts';

const MAX_SHOWN = 5;

const listOf = (all: readonly RoutedNetwork[]): string =>
  all
    .slice(0, MAX_SHOWN)
    .map(
      ({ cidr, device, route }) => `${cidr}${device === undefined ? '' : ` on ${device}`} (route ${route})`,
    )
    .join(', ') + (all.length > MAX_SHOWN ? ', ...' : '');

const exclude = (service: ServiceFacts, { route, except, cidr }: RoutedNetwork, text: string) =>
  except
    ? [
        changeService(
          service,
          text,
          `arctic routes update ${route} --service ${service.id} --except ${[...except, cidr].join(',')}`,
        ),
      ]
    : [];

function renumber({ device = '', isOfContainers }: RoutedNetwork) {
  return isOfContainers
    ? asRoot(
        `Give the container network on ${device} another subnet. For Docker, also keep the remote networks out of default-address-pools in /etc/docker/daemon.json.`,
        device.startsWith('br-')
          ? `docker network inspect ${shellWord(device.slice(3))}`
          : `ip address show dev ${shellWord(device)}`,
      )
    : asRoot(
        `Remove the address from ${device}, or renumber that network.`,
        `ip address show dev ${shellWord(device)}`,
      );
}

export const LOCAL_NETWORK_CONDITIONS: readonly Condition[] = [
  {
    code: 'service-network-local',
    severity: 'warning',
    area: 'services',
    summary:
      "An attached network of this host, such as a Docker bridge, takes part of a route. That traffic doesn't reach the remote site, and is NOT encrypted.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('taken', (service) => {
      const { name, taken = [] } = service;
      const [first] = taken;
      return (
        first && {
          text: `service ${name} does not carry ${listOf(taken)}, because this host has that network too. Traffic to it stays here, NOT encrypted.`,
          steps: [
            renumber(first),
            changeService(
              service,
              'Or send that traffic to the remote site anyway.',
              `arctic routes update ${first.route} --service ${service.id} --include-local`,
            ),
            ...exclude(service, first, 'Or confirm that the network is local.'),
          ],
        }
      );
    }),
  },
  {
    code: 'service-takes-uplink',
    severity: 'warning',
    area: 'services',
    summary:
      "A route with `reject` carries the network of one of this host's uplinks. The severity is 'info' for a summary route, such as 0.0.0.0/0.",
    detect: ofServicesWith('onUplinks', (service) => {
      const { name, onUplinks = [] } = service;
      const clash = onUplinks.find(({ isConflict }) => isConflict);
      const first = clash ?? onUplinks[0];
      return (
        first && {
          ...(clash === undefined && { severity: 'info' }),
          text: `service ${name} has reject, so it also carries the uplink's network ${listOf(onUplinks)}. Clients do not reach the hosts on that network.`,
          steps: [
            clash ? renumber(clash) : step('If no client needs those hosts, no action is needed.'),
            ...exclude(service, first, 'Or keep that network local, NOT encrypted.'),
          ],
        }
      );
    }),
  },
  {
    code: 'service-takes-site',
    severity: 'warning',
    area: 'services',
    summary:
      "A route sends traffic for this site's own client networks to the remote site. The route is older than Arctic 1.10, or than the network.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('ofSite', (service) => {
      const { name, ofSite = [] } = service;
      const [first] = ofSite;
      return (
        first && {
          text: `service ${name} captures traffic to this site's own networks: ${listOf(ofSite)}.`,
          steps: [
            changeService(
              service,
              'Keep these networks local.',
              `arctic routes update ${first.route} --service ${service.id} --no-include-local --no-include-site`,
            ),
            changeService(
              service,
              'Or confirm that the route should include them.',
              `arctic routes update ${first.route} --service ${service.id} --include-site`,
            ),
          ],
        }
      );
    }),
  },
];
