import type { Condition, Instance } from '../contract.ts';
import type { KeptSourceFault, WayBackFacts } from '../facts.ts';

/** A refusal is reported for this long: the client will try again. */
const NOTICE_MS = 10 * 60_000;
const GRANT = "On a full member, run 'arctic peers update PEER --client-networks CIDR,...'";

function explain(fault: KeptSourceFault): Pick<Instance, 'text' | 'remedy'> {
  switch (fault.kind) {
    case 'no_networks':
      return {
        text: `carries no client, because ${fault.peer} has no client networks.`,
        remedy: `${GRANT}.`,
      };
    case 'conflict':
      return { text: `drops some clients: ${fault.text}.`, remedy: `${GRANT} to correct one of them.` };
    case 'old_exit':
      return {
        text: `shows the exit's address while it uses ${fault.peer}, whose agent is older than v1.9.`,
        remedy: `Run 'arctic agent upgrade' on ${fault.peer}.`,
      };
    case 'no_labels':
      return {
        text: "keeps only the addresses of TCP here, and shows this host's address for other protocols.",
        remedy: 'Use a kernel with CONFIG_NF_CONNTRACK_LABELS.',
      };
  }
}

/** Undefined if every server that was asked has a way back. */
export function missingWayBack({ service, exit, isFallback, checks }: WayBackFacts): Instance | undefined {
  const missing = checks.filter(({ returns }) => !returns);
  if (missing.length === 0) return undefined;
  const listOf = (all: readonly string[]): string => [...new Set(all)].join(', ');
  const routes = missing.map(({ network, via }) =>
    via === null ? `${network} to ${exit}` : `'ip route add ${network} via ${via}'`,
  );
  return {
    subject: service,
    text:
      `service ${service} has no way back at ${isFallback ? 'its fallback exit ' : ''}${exit}: the answers of ${listOf(missing.map(({ server }) => server))} ` +
      `to ${listOf(missing.map(({ network }) => network))} do not arrive there. ` +
      (isFallback
        ? "Connections fail while it is in use, because it keeps the clients' addresses too."
        : 'They take another gateway, or a firewall drops the clients.'),
    remedy: `Add the missing route on the servers' gateway, or on each server: ${listOf(routes)}.`,
    ...((isFallback || missing.length < checks.length) && { severity: 'warning' }),
  };
}

/** Services with `keep_source`. */
export const KEPT_SOURCE_CONDITIONS: readonly Condition[] = [
  {
    code: 'service-source-not-kept',
    severity: 'warning',
    area: 'services',
    summary: 'A service with keep_source cannot show the addresses of all its clients.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ({ services }) =>
      services?.every(({ keptSource }) => keptSource !== undefined)
        ? services.flatMap(({ name, keptSource, foreignSource }) => {
            if (keptSource) {
              const { text, remedy } = explain(keptSource);
              return { subject: name, text: `service ${name} ${text}`, remedy };
            }
            if (foreignSource === undefined || foreignSource.agoMs > NOTICE_MS) return [];
            return {
              subject: name,
              text: `service ${name} refused a connection from ${foreignSource.address} ${Math.round(foreignSource.agoMs / 1_000)} s ago: that address is not in the client networks of its entry.`,
              remedy: `If the address belongs to that site, add its network. ${GRANT}.`,
            };
          })
        : undefined,
  },
  {
    code: 'service-no-way-back',
    severity: 'critical',
    area: 'services',
    summary: 'Servers do not route the client networks of a service with keep_source back to its exit.',
    symptoms: ['Traffic is not being routed', 'Connection timeout'],
    dependsOn: [],
    detect: ({ waysBack }) => waysBack?.flatMap((one) => missingWayBack(one) ?? []),
  },
];
