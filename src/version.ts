import { readFileSync, statSync } from 'node:fs';
import { installedPath } from './installation.ts';

interface Build {
  /** From package.json, the only place that states it. */
  readonly version: string;
  /** Ends in `-dirty` if files differed from that commit. Null if it is unknown. */
  readonly commit: string | null;
  /** A digest of the sources. Null if the sources run directly. */
  readonly id: string | null;
  /** The day of the commit, so that equal sources give equal bytes. */
  readonly date: string;
}

/** Set by ops/setup/bundle.mjs. */
declare const ARCTIC_BUILD: Build | undefined;

export function readBuild(): Build {
  if (typeof ARCTIC_BUILD !== 'undefined') return ARCTIC_BUILD;
  const manifest = installedPath('package.json');
  const { version } = JSON.parse(readFileSync(manifest, 'utf8'));
  return { version, commit: null, id: null, date: statSync(manifest).mtime.toISOString().slice(0, 10) };
}

/** The version with its `v`. */
export const readVersion = (): string => `v${readBuild().version}`;
