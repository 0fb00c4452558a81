/** The tables of a desired state, without their maps of routes. */
import { rulesetTemplates } from '../../../src/rules/capture/table.ts';
import { steeringOf } from '../../../src/rules/shared/unrouted.ts';
import { tunnelTemplate } from '../../../src/rules/tunnel/table.ts';

export const compileRuleset = (desired, options) =>
  rulesetTemplates(desired, options).map((template) => template(steeringOf(desired)));

export const compileTunnelRuleset = (...inputs: Parameters<typeof tunnelTemplate>) =>
  tunnelTemplate(...inputs)?.(steeringOf(inputs[0].firewall));
