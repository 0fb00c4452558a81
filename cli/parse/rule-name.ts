import { usageFailure } from '../failure.ts';

/** The number or the key of an access rule. @throws Failure (usage) */
export function ruleName(text: string): string {
  if (/^([1-9]\d{0,14}|rule_\w{26})$/.test(text)) return text;
  throw usageFailure(`'${text}' is not the number of an access rule; see: arctic access list`);
}
