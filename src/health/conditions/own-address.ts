/** The conditions of a full member whose recorded address no longer leads to it. */
import { asOperator, on } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import { setAddress } from '../steps.ts';
import { of } from './of-facts.ts';

export const OWN_ADDRESS_CONDITIONS: readonly Condition[] = [
  {
    code: 'own-address-lost',
    severity: 'warning',
    area: 'peers',
    summary: 'This host has a new address, but the cluster still records the old one.',
    symptoms: ['Peers cannot communicate'],
    detect: of('ownAddress', ({ name, recorded, movedTo, isAdvertised }) => {
      if (movedTo === undefined) return undefined;
      const command = setAddress(name, movedTo);
      const record = isAdvertised
        ? 'Record the new address, and correct or remove ADVERTISE_ADDRESS. If this host is now behind NAT, give its public address.'
        : 'The agent records the new address when it reaches a member. If this host is now behind NAT, record its public address.';
      return {
        text: `this host no longer has its recorded address ${recorded}. It now has ${movedTo}, and members behind NAT cannot find it there by themselves.`,
        steps: [
          on('each member that is cut off', asOperator('Give that member the new address.', command)),
          asOperator(record, command),
        ],
      };
    }),
  },
  {
    code: 'own-address-unused',
    severity: 'warning',
    area: 'peers',
    summary: 'The limited members reach this host at another address than the recorded one.',
    symptoms: ['Peers cannot communicate'],
    detect: of(
      'ownAddress',
      ({ name, recorded, reached }) =>
        reached && {
          text: `${reached.by} reaches this host at ${reached.at}, but the cluster and new invitations name ${recorded}.`,
          steps: [
            asOperator(
              `Check that this is the public address of this host, because only ${reached.by} reports it. Then record it.`,
              setAddress(name, reached.at),
            ),
          ],
        },
    ),
  },
];
