/** Fits every remedy to the host that prints it, so that no condition has to remember its role or its container. Pure. */
import type { Step } from '../vocabulary/remedy.ts';
import type { Advice } from './contract.ts';
import type { Facts, OwnRole } from './facts.ts';
import { CONTAINER_HOST } from './steps.ts';

interface Member {
  readonly id: string;
  readonly name: string;
  readonly role?: string | undefined;
}

export function ownRoleOf(members: readonly Member[], peerId: string): OwnRole {
  const others = members.filter(({ id }) => id !== peerId);
  const named = (isLimited: boolean) =>
    others.flatMap(({ name, role }) => ((role === 'limited') === isLimited ? name : []));
  const own = members.find(({ id }) => id === peerId);
  return {
    peerId,
    name: own?.name,
    isLimited: own?.role === 'limited',
    otherFull: named(false),
    otherLimited: named(true),
  };
}

const MAX_NAMED = 3;

/** `subject` is never named as the full member to use: it may be the peer that is down. */
export function fitSteps(
  advice: readonly Advice[],
  { ownRole, host, peers }: Facts,
  subject?: string,
): readonly Step[] {
  const isLost = (member: string) =>
    peers?.some(
      ({ name, state, isCutOff, tried }) =>
        name === member && (state === 'unreachable' || (isCutOff && tried?.api !== undefined)),
    );
  return advice.flatMap(({ inContainer, isLastResort, isForwarded, ...given }): Step | readonly Step[] => {
    const isAlone = isForwarded && ownRole?.isLimited && ownRole.otherFull.every(isLost);
    const one: Step = isAlone ? { ...given, right: 'full_member' } : given;
    if (inContainer !== undefined && one.host === null && host?.isInContainer)
      return { ...one, command: inContainer, host: CONTAINER_HOST };
    if (one.right !== 'full_member' || one.host !== null || !ownRole?.isLimited) return one;
    const full = ownRole.otherFull.filter((name) => name !== subject).slice(0, MAX_NAMED);
    return isLastResort ? [] : { ...one, host: full.join(' or ') || 'a full member' };
  });
}
