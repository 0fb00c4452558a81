import { type SurveyOptions, surveyFirewall } from '../../../src/host/firewall/survey.ts';
import type { Kernel } from '../../../src/kernel/contract.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import type { Step } from '../../../src/vocabulary/remedy.ts';

export const survey = (kernel: Kernel, options: Partial<SurveyOptions> = {}) =>
  surveyFirewall(
    { ports: { api: 8080, carrier: 61_000, tunnel: 51_840 }, parentInterface: 'wan0', ...options },
    { kernel, clock: systemClock },
  );

export const obstaclesOf = async (kernel: Kernel) =>
  (await survey(kernel, { configuration: async () => ({ routes: [] }) })).kernel.obstacles;

/** The command of a remedy's first step. */
export const commandOf = (finding: { readonly steps: readonly Step[] } | undefined): string =>
  finding?.steps[0]?.command ?? 'false';
