/** Why a write stands or not. The values are codes of the API: they read as English, but never change. */
export const WRITE_OUTCOMES = {
  inForce: 'in force',
  overwritten: 'written later',
  deleted: 'deleted',
  deletedConcurrently: 'concurrent delete wins',
  forked: 'past a fork of its origin',
  refused: 'refused: its host is a limited member',
  departed: 'ignored: its host is no longer a member',
} as const;

export type WriteOutcome = (typeof WRITE_OUTCOMES)[keyof typeof WRITE_OUTCOMES];

/** The whole event has no effect, although it lost to no other. */
export const isVoid = ({ reason }: { readonly reason: string }): boolean =>
  reason === WRITE_OUTCOMES.refused || reason === WRITE_OUTCOMES.departed;
