/** Whether this host is the first or joins, and through which member. */
import { formatAddress, splitAddress } from '../../src/vocabulary/net/address.ts';
import { parseMember } from '../parse/address.ts';
import { invitationFault, looksLikeInvitation, parseJoin } from '../parse/invitation.ts';
import type { Answers, Joining } from './answers.ts';
import type { Asker } from './ask.ts';
import type { Fault } from './checks.ts';
import type { Meeting, Target } from './member.ts';
import { serviceFlag, siteFlag } from './site-interview.ts';
import { missing, refuseFlag, type World } from './world.ts';

const joinFlag = ({ input }: World): string => (input.text('join-file') === undefined ? 'join' : 'join-file');

const NEEDS_INVITATION = "Give an invitation. To get one, run 'arctic peers invite' on a member.";

const formFault = (text: string): string =>
  looksLikeInvitation(text) ? invitationFault(text) : NEEDS_INVITATION;

async function meet(world: World, target: Target, again = false): Promise<Meeting> {
  const { standing } = world;
  // A host with peers has its license, and may be repeating its own command.
  const hasPeers = standing !== undefined && standing.others !== 0;
  const meeting = await world.meet(hasPeers ? { address: target.address } : target, again);
  // After a lost answer the member may have admitted this host; the handshake finds that out.
  return standing !== undefined && meeting.fault?.kind === 'used' ? {} : meeting;
}

/** An invitation with a wrong address passes: the next question corrects the address. */
async function targetFault(world: World, text: string, again = false): Promise<Fault> {
  const target = parseJoin(text);
  if (target === undefined) return formFault(text);
  // A member may repeat its setup with the address of another member.
  if (target.secret === undefined && !world.standing?.others) return NEEDS_INVITATION;
  const { fault } = await meet(world, target, again);
  return fault?.kind === 'address' && target.secret !== undefined ? undefined : fault?.text;
}

const sentence = (text: string): string => text.replace(/^[a-z]/, (first) => first.toUpperCase());

/** The invitation pins the member's key, so it holds at any address. */
async function askAddress(world: World, asker: Asker, target: Target, fault: string): Promise<Target> {
  const read = (text: string): Target | undefined => {
    if (looksLikeInvitation(text)) return parseJoin(text);
    const member = parseMember(text, splitAddress(target.address).port);
    return member && { ...target, address: formatAddress(member) };
  };
  const answer = await asker.text({
    flag: 'join',
    message: 'Address of the inviting host',
    help: `${sentence(fault)} If the inviting host is behind NAT, give its public address. If a firewall blocks its API port, open the port and try again.`,
    fallback: target.address,
    check: async (text) => {
      const other = read(text);
      return other === undefined ? formFault(text) : (await meet(world, other, true)).fault?.text;
    },
  });
  return read(answer) ?? target;
}

async function reach(world: World, text: string): Promise<Joining> {
  let target: Target = parseJoin(text) ?? { address: text };
  const { fault } = await meet(world, target);
  if (fault !== undefined)
    target = world.asker
      ? await askAddress(world, world.asker, target, fault.text)
      : refuseFlag(
          joinFlag(world),
          `${fault.text} If the inviting host has a different address, replace the part of the invitation after the @ with that address.`,
        );
  return { ...target, welcome: (await meet(world, target)).welcome };
}

async function askInvitation(world: World, asker: Asker, why = ''): Promise<Joining> {
  const text = await asker.paste({
    flag: 'join',
    message: 'Invitation:',
    help:
      why ||
      "To get an invitation, run 'arctic peers invite' on a member. You can paste the whole command that it prints.",
    check: (text) => targetFault(world, text, true),
  });
  return reach(world, text);
}

/** Null and `hub`: this is the first peer. With `hub`, it connects offices. */
export type Start = Joining | 'hub' | null;

export async function askCluster(world: World, asker: Asker): Promise<Start> {
  const mayConnect = world.input.toggle('connect-sites') !== false && serviceFlag(world) === undefined;
  const choice = await asker.choose({
    flag: 'first',
    message: 'What do you want to do?',
    help: 'Begin at the head office, or at the site with the servers. Setup there prints the command for the next site.',
    choices: [
      ...(mayConnect ? [{ name: 'Connect offices: this host is at the head office', value: 'hub' }] : []),
      ...(siteFlag(world)
        ? []
        : [{ name: 'Accelerate one way: this host is at the site with the servers', value: 'first' }]),
      { name: 'Join: another host is already set up', value: 'join' },
    ],
  });
  if (choice === 'join') return askInvitation(world, asker);
  return choice === 'hub' ? choice : null;
}

/** By the flags, else by an interrupted setup, else by asking. Null: this host joins nobody now. */
export async function findCluster(world: World, saved: Answers): Promise<Start> {
  const { input, asker, standing, join: given } = world;
  if (given !== undefined && input.flag('closed'))
    refuseFlag('closed', 'this flag applies only to the first host of a cluster.');
  if (given === undefined) {
    if (saved.join === null && saved.isHub) return 'hub';
    if (input.flag('first') || input.flag('closed') || standing?.others || saved.join === null) return null;
    if (saved.join !== undefined && saved.invited)
      return asker
        ? askInvitation(world, asker, 'An invitation is a secret and was not saved. Paste it again.')
        : missing('the invitation again', '--join TOKEN or --join-file FILE');
  }
  const text = given ?? saved.join ?? undefined;
  if (text === undefined)
    return asker && !standing?.site && !input.flag('connect-sites') ? askCluster(world, asker) : null;
  const fault = await targetFault(world, text);
  if (fault === undefined) return reach(world, text);
  return asker ? askInvitation(world, asker, sentence(fault)) : refuseFlag(joinFlag(world), fault);
}
