/** The incidents as `status` and the console list them, each with its fix. Pure. */
import type { SiteState } from '../../../projections/verdict/site-states.ts';
import { withJoinedOutages } from '../../../projections/verdict/site-text.ts';
import type { ClusterIncident, Story } from '../../../projections/verdict/story.ts';
import { inOrder } from '../../../projections/verdict/story-text.ts';
import type { Report } from './own-report.ts';

export type HostCondition = Report['conditions'][number] & { readonly host: string };

export function problemsIn(
  story: Story,
  sites: readonly SiteState[] | undefined,
  all: readonly HostCondition[],
) {
  const grave = all.filter(({ severity }) => severity !== 'info');
  const [byCode, bySubject] = [
    Map.groupBy(grave, (one) => one.code),
    Map.groupBy(grave, (one) => one.subject),
  ];

  /** The steps of the condition that is the first cause, or else of one about an affected service. */
  function fixOf({ cause, consequences, services }: ClusterIncident) {
    const texts = consequences.flatMap((one) => (one.cause === cause ? one.text : []));
    const found =
      byCode.get(cause)?.find(({ text }) => texts.some((one) => text.startsWith(one))) ??
      services.flatMap(({ name }) => bySubject.get(name) ?? [])[0];
    const alike = byCode.get(found?.code ?? '')?.filter(({ text }) => text === found?.text) ?? [];
    return found ? { hosts: alike.map(({ host }) => host), steps: found.steps } : null;
  }
  const { incidents, missing } = sites ? withJoinedOutages(story, sites) : story;
  const problems = inOrder(incidents.filter(({ severity }) => severity !== 'info'));
  return { problems: problems.map((one) => ({ ...one, fix: fixOf(one) })), missing };
}
