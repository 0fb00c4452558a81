import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { configurationFailure, errorCode, systemReason } from '../failure.ts';
import { isRow } from '../fields.ts';
import type { Answers, Issued } from './answers.ts';

/** What an interrupted setup leaves, so that the next one goes on. Holds no secret; 0600 all the same. */
export interface SetupState {
  readonly startedAt: string;
  readonly answers: Answers;
  /** The host was not bootstrapped when that setup began. */
  readonly isNew?: boolean;
  /** That setup issues the license here, so its last screen must tell the operator to save the root key. */
  readonly issued?: Issued | undefined;
}

const FORMAT = 1;

/** Undefined when there is none; one that cannot be understood is none either, and setup asks anew. */
export function readState(path: string): SetupState | undefined {
  try {
    const found: unknown = JSON.parse(readFileSync(path, 'utf8'));
    if (!isRow(found) || found['format'] !== FORMAT || !isRow(found['answers'])) return undefined;
    return {
      startedAt: String(found['started_at']),
      answers: found['answers'],
      ...(found['is_new'] === true && { isNew: true }),
      ...(isRow(found['issued']) && { issued: found['issued'] as unknown as Issued }),
    };
  } catch (error) {
    if (error instanceof SyntaxError || errorCode(error) === 'ENOENT') return undefined;
    throw configurationFailure(`cannot read ${path}: ${systemReason(error)}. Run setup as root.`);
  }
}

export function writeState(path: string, state: SetupState): void {
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    const text = JSON.stringify(
      {
        format: FORMAT,
        started_at: state.startedAt,
        answers: state.answers,
        is_new: state.isNew || undefined,
        issued: state.issued,
      },
      null,
      2,
    );
    writePrivateFile(path, `${text}\n`, { replace: true });
  } catch (error) {
    const cause = error instanceof Error && error.cause !== undefined ? error.cause : error;
    throw configurationFailure(`cannot write ${path}: ${systemReason(cause)}. Run setup as root.`);
  }
}

export const forgetState = (path: string): void => rmSync(path, { force: true });
