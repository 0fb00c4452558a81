import { asFullMember, asRoot } from '../../vocabulary/remedy.ts';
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
        text: `access rule ${id} (${text}) denies nothing, because all its traffic is allowed by ${ruleNumbersText(by)}. An allow rule beats a deny rule.`,
        steps: [
          asFullMember(
            'To deny the traffic, add a block rule, or replace the allow rules with narrower ones.',
            'arctic access list',
          ),
          asFullMember('Or delete the deny rule.', `arctic access delete ${id}`),
        ],
      })),
  },
  {
    code: 'access-flows-not-ended',
    severity: 'warning',
    area: 'services',
    summary:
      'The kernel lacks `nf_conntrack_netlink`, so a new access rule ends only accelerated TCP connections.',
    detect: ({ access }) =>
      access &&
      (access.endsNoFlows
        ? [
            {
              text: 'this host cannot end running flows when a rule denies them, because the kernel module nf_conntrack_netlink is not loaded. New flows are refused.',
              steps: [
                asRoot(
                  'Load the module. If modules are locked, load it at boot.',
                  'modprobe nf_conntrack_netlink',
                ),
              ],
            },
          ]
        : []),
  },
];
