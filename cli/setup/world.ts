/** What the questions of `arctic setup` are asked against. */
import { homedir } from 'node:os';
import { resolve } from 'node:path';
import type { Settings } from '../../src/settings.ts';
import type { Inspection } from '../commands/agent.ts';
import { usageFailure } from '../failure.ts';
import type { Input } from '../parse/input.ts';
import type { Standing } from './answers.ts';
import type { Asker } from './ask.ts';
import type { Fault } from './checks.ts';
import type { Meeting, Target } from './member.ts';

export interface World {
  readonly input: Input;
  /** Undefined: nobody is there to answer. */
  readonly asker: Asker | undefined;
  /** Answers the questions that have a safe default: the person, or the defaults in a script. */
  readonly chooser: Asker;
  /** The text of --join, or the token in --join-file. */
  readonly join: string | undefined;
  readonly interfaces: Inspection['interfaces'];
  readonly lines: Inspection['lines'];
  /** The agent's settings before this run. */
  readonly settings: Settings;
  readonly hostName: string;
  readonly rootDirectory: string;
  readonly now: number;
  readonly unit: boolean;
  readonly running: boolean;
  /** Undefined: this host is to be bootstrapped. */
  readonly standing: Standing | undefined;
  /** The interfaces of these networks that a firewall keeps from the others, as it does with guests. None if setup need not open it. */
  readonly isolatedLans: (networks: readonly string[], parent: string) => Promise<readonly string[]>;
  /** Repeats its last result for a target, unless `again` is set. */
  readonly meet: (target: Target, again?: boolean) => Promise<Meeting>;
}

export const refuseFlag = (flag: string, fault: string): never => {
  throw usageFailure(`--${flag}: ${fault}`);
};

export const missing = (what: string, flags: string): never => {
  throw usageFailure(`setup needs ${what}: give ${flags}, or run setup in a terminal.`);
};

/** The value of a flag that passes the check of its question. */
export function checkedFlag({ input }: World, flag: string, check: (text: string) => Fault) {
  const given = input.text(flag);
  const fault = given === undefined ? undefined : check(given);
  return fault === undefined ? given : refuseFlag(flag, fault);
}

/** An answer may be used by a later run, from another directory. No shell has looked at it, so `~` and quotes are still there. */
export const pathOf = <T extends string | undefined>(text: T) =>
  (text === undefined
    ? text
    : resolve(text.replace(/^(['"])(.*)\1$/, '$2').replace(/^~(?=\/)/, homedir()))) as T;
