/** Checks and stores the protocol, ports and exceptions of a route. */

import { ArcticError } from '../vocabulary/errors.ts';
import { type AnyChoice, type Choice, checkChoice, fullChoice } from '../vocabulary/net/route-choice.ts';

/** `at`: the pointer of the route in the request. */
export function requireChoice(given: AnyChoice, destination: string, at: string): Choice {
  const checked = checkChoice(given, destination);
  if (!('fault' in checked)) return checked;
  const { field, fault } = checked;
  throw new ArcticError(field === 'ports' ? 'INVALID_REQUEST' : 'INVALID_CIDR', `${field}: ${fault}.`, [
    { pointer: `${at}/${field}`, message: fault },
  ]);
}

/** As an event holds it. */
export function choiceData(route: Partial<Choice>) {
  const choice = fullChoice(route);
  return { ...choice, except_cidrs: [...choice.except_cidrs] };
}
