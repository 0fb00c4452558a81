import { asFullMember, asRoot, on, step } from '../../vocabulary/remedy.ts';
import type { Condition, Instance } from '../contract.ts';
import type { KeptSourceFault, WayBackFacts } from '../facts.ts';
import { ago, isRecent, ofServicesWith } from './of-facts.ts';

const grant = (text: string) => [asFullMember(text, 'arctic peers update PEER --client-networks CIDRS')];

function explain(fault: KeptSourceFault, id: string): Instance {
  switch (fault.kind) {
    case 'no_networks':
      return {
        text: `carries no client traffic, because no client networks are declared for ${fault.peer}.`,
        steps: grant(`Set the client networks of ${fault.peer}.`),
      };
    case 'conflict':
      return {
        text: `drops some clients: ${fault.text}.`,
        steps: grant('Change the client networks of one of the two sites, so that they no longer overlap.'),
      };
    case 'own_lan':
      return {
        text: `keeps the addresses of ${fault.cidr} at ${fault.peer}, but this host has ${fault.lan} on ${fault.device}. Servers in that LAN look for the clients locally, so their replies are lost.`,
        steps: [
          asFullMember(
            "Renumber one of the two networks, or let servers see this host's address.",
            `arctic services update ${id} --no-keep-source`,
          ),
          ...(fault.cidr === fault.lan
            ? []
            : [step(`If the servers route ${fault.cidr} to this host, no action is needed.`)]),
        ],
        ...(fault.cidr !== fault.lan && { severity: 'info' }),
      };
    case 'no_labels':
      return {
        text: "keeps client addresses only for TCP. For other protocols, servers see this host's address.",
        steps: [asRoot('Use a kernel with CONFIG_NF_CONNTRACK_LABELS.')],
      };
  }
}

/** Undefined if every server that was asked has a way back. */
export function missingWayBack({ service, exit, isFallback, checks }: WayBackFacts): Instance | undefined {
  const missing = checks.filter(({ returns }) => !returns);
  if (missing.length === 0) return undefined;
  const listOf = (all: readonly string[]): string => [...new Set(all)].join(', ');
  const routes = new Map(missing.map(({ network, via }) => [`${network} ${via}`, { network, via }]));
  return {
    subject: service,
    text:
      `service ${service} has no return route at ${isFallback ? 'its fallback exit ' : ''}${exit}: replies from ${listOf(missing.map(({ server }) => server))} ` +
      `to ${listOf(missing.map(({ network }) => network))} do not arrive there. ` +
      (isFallback
        ? "After a failover, connections would fail, because the servers' replies must return through the fallback exit."
        : 'The servers use another gateway, or a firewall drops the traffic.'),
    steps: [...routes.values()].map(({ network, via }) =>
      on(
        "the servers' gateway or each server",
        asRoot(`Route ${network} to ${exit}.`, via && `ip route add ${network} via ${via}`),
      ),
    ),
    ...((isFallback || missing.length < checks.length) && { severity: 'warning' }),
  };
}

/** A client that is refused for good tries again within this time. A single refusal is no lasting fault. */
const REFUSAL_MS = 60_000;

/** Services with `keep_source`. */
export const KEPT_SOURCE_CONDITIONS: readonly Condition[] = [
  {
    code: 'service-source-not-kept',
    severity: 'warning',
    area: 'services',
    summary:
      'A service is set to keep client addresses (--keep-source), but cannot do so for some of its traffic.',
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('keptSource', ({ id, name, keptSource, foreignSource }) => {
      if (keptSource) {
        const { text, ...rest } = explain(keptSource, id);
        return { text: `service ${name} ${text}`, ...rest };
      }
      return (
        isRecent(foreignSource, REFUSAL_MS) && {
          text: `service ${name} refused a connection from ${foreignSource.address} ${ago(foreignSource)}: that address is outside the client networks of the service's entry.`,
          steps: grant(
            "If this is a legitimate client at the entry's site, add the client's subnet to the client networks that are declared for the entry.",
          ),
        }
      );
    }),
  },
  {
    code: 'service-no-way-back',
    severity: 'critical',
    area: 'services',
    summary:
      "A service keeps client addresses (--keep-source), but the servers do not send their replies back through the service's exit.",
    symptoms: ['Traffic is not being routed', 'Connection timeout'],
    detect: ({ waysBack }) => waysBack?.flatMap((one) => missingWayBack(one) ?? []),
  },
];
