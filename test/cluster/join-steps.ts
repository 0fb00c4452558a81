/** A join that is interrupted at a drawn moment, and that the same command then finishes. */
import type { Answer } from '../../cli/answers.ts';
import type { Site } from './contract.ts';
import { HUB, isFullMember, linesOf } from './plan.ts';
import { onAgent, type Step, type Steps } from './steps.ts';
import { rebuild, whileCut, whileDown } from './upsets.ts';
import { call, retried, run, type World } from './world.ts';

/** The handshake and the first pulls take seven round trips of 20 ms. A few draws fall after them. */
const JOIN_MS = 160;

/** Each lasts for the length of the step. A short cut is a pause, which the join's connections survive. */
const INTERRUPTIONS: Readonly<Record<string, (world: World, site: Site) => Promise<unknown>>> = {
  'cut the line': (world, site) => whileCut(world, linesOf(world.plan, site)),
  'kill the hub': (world) => whileDown(world, HUB, `killed ${HUB}`, () => world.acts.stop(HUB, 'kill')),
  async 'kill the new agent'(world, site) {
    await world.acts.stop(site, 'kill');
    // The agent must remember its join by itself, before the log can arrive.
    await whileCut(world, linesOf(world.plan, site), () => world.acts.start(site).then(world.lasts));
  },
  'end the setup': (world) => world.lasts(),
};

/** Only a full member may invite. A host that the hub has admitted as a limited one must refuse that at every moment. */
async function watchRole(world: World, site: Site, invitation: string, isOver: () => boolean): Promise<void> {
  let isAdmitted = false;
  for (let pauseMs = 5; !isOver(); pauseMs = Math.min(1_000, 1.2 * pauseMs)) {
    await world.sleep(Math.ceil(pauseMs));
    isAdmitted ||= await call<Answer<'GET /v1/invitations'>>(world, HUB, 'GET', '/v1/invitations').then(
      ({ invitations }) => invitations.some(({ id, state }) => id === invitation && state === 'used'),
      () => false,
    );
    const answer =
      isAdmitted && (await world.request(site, 'POST', '/v1/invitations', { body: {} }).catch(() => {}));
    if (answer && answer.status < 300) return world.complain(`${site} acts as a full member while it joins`);
  }
}

const interrupting = (how: string): Step => ({
  ...onAgent,
  targets: (plan) => plan.sites.filter((site) => !isFullMember(plan, site)),
  lengths: [3, 12, 25, 60],
  isAlone: true,
  needs: ['copy', 'destroy', 'bootstrap', 'join', 'cut', 'stop', 'start'],
  async run(world, site) {
    async function join(): Promise<void> {
      const invite = () => run(world, HUB, 'peers', 'invite', '--replace', site, '--json');
      const { id, token } = JSON.parse(await retried(world, `hq invites the next ${site}`, invite));
      await world.acts.bootstrap(site);
      let isOver = false;
      const watching = watchRole(world, site, id, () => isOver);
      const ending = new AbortController();
      const first = world.acts.join(site, token, ending.signal).catch(() => {});
      await world.sleep(Math.floor(world.fraction() * JOIN_MS));
      if (how === 'end the setup') ending.abort();
      await INTERRUPTIONS[how]?.(world, site);
      await first;
      await retried(world, `${site} finishes its join`, () => world.acts.join(site, token)).finally(() => {
        isOver = true;
      });
      await watching;
    }
    await world.during([`replaced ${site}`], () =>
      rebuild(world, site, 0, () => world.acts.destroy(site), join),
    );
    world.copies[site] = [await world.acts.copy(site)];
  },
});

export const JOIN_STEPS: Steps = Object.fromEntries(
  Object.keys(INTERRUPTIONS).map((how) => [
    `replace the host, and ${how} during its join`,
    interrupting(how),
  ]),
);
