/** Fits every remedy to the host that prints it, so that no condition has to remember its role or its container. Pure. */
import type { Step } from '../../events/remedy.ts';
import type { Advice } from './contract.ts';
import type { Facts, OwnRole } from './facts.ts';

interface Member {
  readonly id: string;
  readonly name: string;
  readonly role?: string | undefined;
}

export function ownRoleOf(members: readonly Member[], peerId: string): OwnRole {
  const others = members.filter(({ id }) => id !== peerId);
  const named = (isLimited: boolean) =>
    others.flatMap(({ name, role }) => ((role === 'limited') === isLimited ? name : []));
  return {
    peerId,
    isLimited: members.some(({ id, role }) => id === peerId && role === 'limited'),
    otherFull: named(false),
    otherLimited: named(true),
  };
}

/** A command in a remedy: its noun and verb, and its arguments. */
const COMMAND = /\barctic ([a-z]+ [a-z]+)([^'`]*)/g;
const FULL_ONLY =
  /^(peers (add|invite|uninvite|delete|replace)|license install|cluster (close|open|unlock)|services reverse)$/;
const OF_A_SERVICE = /^(services (update|delete)|routes (add|update|delete))$/;
const MAX_NAMED = 3;

function needsFullMember(
  command: string,
  rest: string,
  { peerId }: OwnRole,
  { services = [] }: Facts,
): boolean {
  if (command === 'peers update') return !rest.includes(peerId) || /--(role|reach|name)\b/.test(rest);
  if (!OF_A_SERVICE.test(command)) return FULL_ONLY.test(command);
  return services.some(({ id, fromHere, isLocked }) => rest.includes(id) && (!fromHere || isLocked));
}

/** On a limited member, a remedy also names the commands that only a full member may run, and where. */
function fitToRole(remedy: string, facts: Facts): string {
  const { ownRole } = facts;
  if (!ownRole?.isLimited) return remedy;
  const commands = [...remedy.matchAll(COMMAND)].flatMap(([, command = '', rest = '']) =>
    needsFullMember(command, rest, ownRole, facts) ? `'arctic ${command}'` : [],
  );
  if (commands.length === 0) return remedy;
  const list = new Intl.ListFormat('en').format(new Set(commands));
  const where = ownRole.otherFull.slice(0, MAX_NAMED).join(' or ') || 'a full member';
  return `This host is a limited member, so run ${list} on ${where}. ${remedy}`;
}

/** `subject` is never named as the full member to use: it may be the peer that is down. */
export function fitSteps(
  advice: readonly Advice[],
  { ownRole, host }: Facts,
  subject?: string,
): readonly Step[] {
  return advice.flatMap(({ inContainer, isLastResort, ...one }): Step | readonly Step[] => {
    if (inContainer !== undefined && one.host === null && host?.isInContainer)
      return { ...one, command: inContainer, host: "the container's host" };
    if (one.right !== 'full_member' || one.host !== null || !ownRole?.isLimited) return one;
    const full = ownRole.otherFull.filter((name) => name !== subject).slice(0, MAX_NAMED);
    return isLastResort ? [] : { ...one, host: full.join(' or ') || 'a full member' };
  });
}

const IN_A_CONTAINER =
  "A container has no systemd: use 'docker compose restart' and 'docker compose logs' on its host.";

export function fitRemedy(remedy: string, facts: Facts): string {
  const fitted = fitToRole(remedy, facts);
  const lacksSystemd = facts.host?.isInContainer && /\b(systemctl|journalctl) /.test(remedy);
  return lacksSystemd ? `${fitted} ${IN_A_CONTAINER}` : fitted;
}
