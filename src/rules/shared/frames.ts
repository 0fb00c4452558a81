import type { DesiredFirewall } from '../../../projections/desired/contract.ts';
import type { Template } from './finish.ts';
import { canonicalFrame, type TableFrame } from './table-frame.ts';
import { steeringOf } from './unrouted.ts';

/** The tables of these templates, without their maps of routes. The result is the same object while nothing in it changes. */
export function createFrames(): (
  templates: readonly Template[],
  desired: DesiredFirewall,
) => readonly TableFrame[] {
  let last: { templates: readonly Template[]; key: string; frames: readonly TableFrame[] } | undefined;
  return (templates, desired) => {
    const steering = steeringOf(desired);
    const key = JSON.stringify(steering);
    if (last?.templates !== templates || last.key !== key)
      last = { templates, key, frames: templates.map((template) => canonicalFrame(template(steering))) };
    return last.frames;
  };
}
