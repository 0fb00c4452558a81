import { asFullMember } from '../../vocabulary/remedy.ts';
import { ruleNumbersText } from '../../vocabulary/text/access-text.ts';
import type { Condition } from '../contract.ts';

export const ACCESS_CONDITIONS: readonly Condition[] = [
  {
    code: 'access-rule-cancelled',
    severity: 'info',
    area: 'services',
    summary: 'A `deny` rule has no effect, because `allow` rules match all its traffic.',
    detect: ({ access }) =>
      access?.cancelled.map(({ id, text, by }) => ({
        subject: String(id),
        text: `access rule ${id} (${text}) denies nothing, because all its traffic is allowed by ${ruleNumbersText(by)}. An allow rule always wins.`,
        steps: [
          asFullMember(
            'To deny the traffic, find the allow rules, and replace them with narrower ones.',
            'arctic access list',
          ),
          asFullMember('Or delete the deny rule.', `arctic access delete ${id}`),
        ],
      })),
  },
];
