/** Traces incidents back to their start. An outage often begins with a part that is over by the time in question. */
import { storyOf } from './merge.ts';
import { MAX_ONSET_MS } from './outages.ts';
import type { ClusterEvidence, ClusterIncident, Story } from './story.ts';

const sharesPart = (a: ClusterIncident, b: ClusterIncident): boolean =>
  a.consequences.some(({ host, cause, text, from }) =>
    b.consequences.some(
      (one) => one.host === host && one.cause === cause && one.text === text && one.from === from,
    ),
  );

/** @param asked the start of the range that `evidence` covers */
export async function storyFromOnset(
  evidence: ClusterEvidence,
  asked: string,
  accountsSince: (since: string) => Promise<ClusterEvidence['accounts']>,
): Promise<Story> {
  const story = storyOf(evidence);
  const starts = story.incidents.flatMap(({ from, services }) =>
    from !== null && services.length > 0 ? Date.parse(from) : [],
  );
  const onset = Math.min(...starts) - MAX_ONSET_MS;
  if (onset >= Date.parse(asked)) return story;
  const { incidents } = storyOf({
    ...evidence,
    accounts: await accountsSince(new Date(onset).toISOString()),
  });
  // The longer range may divide an incident's parts among several causes.
  const whole = story.incidents.flatMap((part) => {
    const sharing = incidents.filter((one) => sharesPart(one, part));
    return sharing.length > 0 ? sharing : part;
  });
  return { ...story, incidents: [...new Set(whole)] };
}
