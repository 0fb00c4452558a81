/** Looks for the rule of another program that explains a counted outcome. Finding none proves nothing. */

import type { NftExpression } from '../../kernel/contract.ts';
import { META_KEYS } from '../../kernel/nft/expressions.ts';
import { ruleText } from '../../kernel/rt/rule-text.ts';
import { addressBits, word } from '../../kernel/rule-walk/bits.ts';
import type { Refusal, Walk } from '../../kernel/rule-walk/chains.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { newPacket, type Packet } from '../../kernel/rule-walk/packet.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { isOwnRule } from '../../reconcilers/ownership.ts';
import { BEHIND_FILTERS, PRIORITY } from '../../rules/hooks.ts';
import { MARK } from '../../rules/state.ts';
import type { Outcome, SampleFlow, Side, Suspect } from '../../vocabulary/deviation.ts';
import { namesTunnels, ruleName } from './names.ts';
import { createFirewallReader, type FirewallDeps } from './reader.ts';
import { endOf, sampleOf, TUNNEL, walkFromTunnel } from './traffic.ts';

interface Counted {
  readonly outcome: Outcome;
  readonly side: Side;
  readonly isFromClient: boolean;
  /** The host has `--forward-rules apply`. */
  readonly applies?: boolean;
  /** The client is at another site, as at a hub. */
  readonly isFromTunnel?: boolean;
}

const setsMark = ({ name, data }: NftExpression): boolean =>
  name === 'meta' && data?.['key'] === META_KEYS.mark && data['sreg'] !== undefined;

/** The first rule that sets a mark after the agent has decided. */
function lateMark({ tables }: Host): string | undefined {
  for (const table of tables)
    for (const { name, base, rules } of table.chains) {
      const isLate = base && base.priority >= BEHIND_FILTERS && ['prerouting', 'output'].includes(base.hook);
      const at = isLate ? rules.findIndex(({ expressions }) => expressions.some(setsMark)) : -1;
      if (at >= 0) return ruleName({ table, chain: name, position: at + 1 });
    }
  return undefined;
}

/** The walk takes a SYN proxy for a rule that it cannot evaluate. It answers in place of the TCP engine, so the connection is lost. */
const isSure = ({ doubt, table, chain, position }: Refusal): boolean =>
  !doubt ||
  (table.chains.find(({ name }) => name === chain)?.rules[(position ?? 0) - 1]?.expressions ?? []).some(
    ({ name, data }) => name === 'synproxy' || data?.['name'] === 'SYNPROXY',
  );

/** Follows the packet over the stretch on which it was lost. */
function follow(host: Host, packet: Packet, isToFarSite: boolean, isToHost: boolean): Walk {
  if (packet.kind === 'udp')
    return isToFarSite
      ? walk(host, ['forward', 'postrouting'], { ...packet, departure: TUNNEL })
      : walkFromTunnel(
          host,
          ['prerouting', ...(isToHost ? (['input'] as const) : (['forward', 'postrouting'] as const))],
          { ...packet, tracking: 'pending' },
        );
  const own = { mark: word(MARK.own + 1) };
  if (!isToFarSite) return walk(host, ['output', 'postrouting'], { ...packet, ...own, arrival: undefined });
  const { tracking } = walk(host, ['prerouting'], { ...packet, tracking: 'pending' }).packet ?? packet;
  return walk(host, ['input'], { ...packet, tracking, mark: word(MARK.service + 1) }, [
    { hook: 'input', priority: PRIORITY, to: own },
  ]);
}

/** A firewall that refuses strangers too, and has no rule for the tunnels, does not know Arctic yet. */
function isMeant(host: Host, packet: Packet, { table }: Refusal): boolean {
  const end = endOf(sampleOf('*'.repeat(packet.source.address.length)));
  const other = { ...TUNNEL, name: 'other' };
  const stranger = { ...packet, source: end, destination: end, arrival: other, departure: other };
  return (
    namesTunnels(table) || walk({ ...host, tables: [table] }, ['forward'], stranger).packet !== undefined
  );
}

export function createSuspects(deps: FirewallDeps) {
  const { rt } = deps.kernel;
  const firewall = createFirewallReader({ elements: false }, deps);

  async function earlierRoutingRule({ source }: SampleFlow): Promise<string | undefined> {
    const rules = await rt.rules(source.includes(':') ? 'ipv6' : 'ipv4');
    const ours = rules.findIndex((rule) => isOwnRule(rule) && rule.table !== 0);
    const first = rules.slice(0, Math.max(0, ours)).find((rule) => !isOwnRule(rule) && rule.priority > 0);
    return first && `${ruleText(first)}, which comes before the agent's routing rules`;
  }

  async function refusal(counted: Counted, sample: SampleFlow): Promise<Suspect | undefined> {
    const { side, isFromClient, applies, isFromTunnel } = counted;
    const isToFarSite = (side === 'entry') === isFromClient;
    const [back, onward] = [await rt.routeTo(sample.source), await rt.routeTo(sample.destination)];
    if (!isToFarSite && onward === undefined)
      return { text: `this host has no route to ${sample.destination}`, isCertain: true };
    // The walk takes every other protocol for UDP, and every packet for a forwarded one.
    const isExact = sample.port !== null && back?.type !== 'local';
    return firewall((host) => {
      const packet = newPacket({
        kind: sample.protocol !== 'tcp' ? 'udp' : isFromClient ? 'syn' : 'syn-ack',
        role: isFromClient ? 'first' : 'reply',
        source: endOf(addressBits(sample.source)),
        destination: endOf(addressBits(sample.destination), sample.port ?? undefined),
        arrival: host.links.find(({ index }) => index === back?.oif),
        departure: host.links.find(({ index }) => index === onward?.oif),
        wayBack: isToFarSite ? 'arrival' : 'marked',
        tracking: 'tracked',
      });
      const isForwarded = applies && isFromClient && back?.type !== 'local' && onward?.type !== 'local';
      if (isForwarded) {
        const first = {
          ...packet,
          ...((isFromTunnel || !isToFarSite) && { arrival: TUNNEL }),
          ...(isToFarSite && { departure: TUNNEL }),
        };
        const { packet: passed, refusals } = walk(host, ['forward'], first);
        const last = passed ? undefined : refusals.at(-1);
        if (last)
          return {
            text: ruleName(last),
            isCertain: isExact,
            ...(isMeant(host, first, last) && { isIntended: true }),
          };
      }
      // The SYN that the forward rules have accepted reaches the input chain over loopback.
      const isLooped = isForwarded && isToFarSite && packet.kind === 'syn';
      const arrival = isLooped ? host.links.find(({ name }) => name === 'lo') : packet.arrival;
      const { refusals } = follow(host, { ...packet, arrival }, isToFarSite, onward?.type === 'local');
      const found = refusals.find(isSure) ?? refusals[0];
      return found && { text: ruleName(found), isCertain: isExact && isSure(found) };
    });
  }

  return async (counted: Counted, sample: SampleFlow): Promise<Suspect | null> => {
    const refused = counted.outcome === 'dropped' ? await refusal(counted, sample) : undefined;
    if (refused !== undefined) return refused;
    const text = (await firewall(lateMark)) ?? (await earlierRoutingRule(sample));
    return text === undefined ? null : { text, isCertain: false };
  };
}
