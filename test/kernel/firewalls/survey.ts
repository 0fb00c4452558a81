import { systemClock } from '../../../events/clock.ts';
import { type SurveyOptions, surveyFirewall } from '../../../src/host/firewall/survey.ts';
import type { Kernel } from '../../../src/kernel/contract.ts';

export const survey = (kernel: Kernel, options: Partial<SurveyOptions> = {}) =>
  surveyFirewall(
    { ports: { api: 8080, carrier: 61_000, tunnel: 51_840 }, parentInterface: 'wan0', ...options },
    { kernel, clock: systemClock },
  );

export const obstaclesOf = async (kernel: Kernel) => (await survey(kernel)).kernel.obstacles;

/** The first command that a remedy quotes. */
export const commandOf = (finding: { readonly remedy: string } | undefined): string =>
  /'([^']*)'/.exec(finding?.remedy ?? '')?.[1] ?? 'false';
