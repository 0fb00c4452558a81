/** Fits the settings of a backup, and the files that they name, to the host that restores it. */
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { basename, join } from 'node:path';
import { ensureCertificate, ownCertificatePaths } from '../../src/identity/own-certificate.ts';
import { readSettings, SETTING_NAMES } from '../../src/settings.ts';
import { ArcticError } from '../../src/vocabulary/errors.ts';
import { formatAddress } from '../../src/vocabulary/net/address.ts';
import { isThisHost } from '../client/this-host.ts';
import type { AgentSettings } from '../config/agent-settings.ts';
import { mergeEnvironment, parseEnvironmentFile } from '../config/environment-file.ts';
import { configurationFailure } from '../failure.ts';
import { certificateFault } from '../setup/certificate.ts';
import { bytesIfThere, putDirectory, putFile } from '../setup/files.ts';
import { systemdVersion } from '../setup/systemd.ts';
import { ROOTS, SETTINGS, TLS } from './backup-archive.ts';

type Values = Readonly<Record<string, string | undefined>>;

export interface Restoration {
  readonly files: readonly { readonly path: string; readonly content: Buffer; readonly mode: number }[];
  /** For the operator: where the host now differs from the one that made the backup. */
  readonly notes: readonly string[];
}

/** Whose key the host has: that of the backup, another one, or none. */
export type Occupant = 'same' | 'other' | 'none';

const valuesOf = (text: Buffer | undefined): Values =>
  text === undefined ? {} : parseEnvironmentFile(text, systemdVersion).values;

const refuse = (why: string): never => {
  throw configurationFailure(`${why} Nothing was changed.`);
};

/** The changes that the settings of another machine need here. The command's environment overrides them. */
function adapted(old: Values, host: AgentSettings, given: Values, notes: string[]): Record<string, string> {
  const changes: Record<string, string> = {};
  const here: Values = { ...given, DATA_DIR: host.dataDir, CONFIG_DIR: host.configDir };
  for (const name of SETTING_NAMES) {
    const value = here[name];
    if (!old[name] || !value || value === old[name]) continue;
    changes[name] = value;
    if (!given[name]) notes.push(`${name} is ${value} on this host; the backup had ${old[name]}.`);
  }
  const { PARENT_INTERFACE: parent, API_BIND: bind } = { ...old, ...changes };
  if (parent && !(parent in networkInterfaces()) && !existsSync(join('/sys/class/net', parent))) {
    changes['PARENT_INTERFACE'] = '';
    notes.push(
      `this host has no interface ${parent}, so the agent uses the interface of the default route as PARENT_INTERFACE.`,
    );
  }
  if (
    bind &&
    !['::', '0.0.0.0'].includes(bind) &&
    !isThisHost(`http://${formatAddress({ host: bind, port: 80 })}`)
  )
    refuse(
      `the backup has API_BIND=${bind}, which is not an address of this host. Add that address to this ` +
        'host, or choose another address by setting the environment variable API_BIND for this command.',
    );
  return changes;
}

/** A backup before v1.8 has no certificate. Members know each other by their keys, and accept a new one. */
function makeCertificate(work: string, values: Values, notes: string[]): void {
  ensureCertificate(ownCertificatePaths(work), values['ADVERTISE_ADDRESS'], Date.now());
  notes.push(
    'the backup has no certificate, so the API has a new, self-signed one. Members and the CLI accept ' +
      'it automatically. Copy it to other API clients, such as Prometheus.',
  );
}

/**
 * Decides which files the host gets, and writes nothing outside `work`, where the backup is unpacked. A host keeps the settings,
 * trust roots and certificate that it has. @throws Failure if the agent would not start
 */
export function planRestoration(
  work: string,
  host: AgentSettings,
  given: Values,
  occupant: Occupant,
): Restoration {
  const notes: string[] = [];
  const files: Restoration['files'][number][] = [];
  const [own, saved] = [bytesIfThere(host.file), bytesIfThere(join(work, SETTINGS))];
  const old = valuesOf(saved);
  // `agent install` leaves a file without settings.
  const takesAll = own === undefined || (occupant !== 'same' && Object.keys(valuesOf(own)).length === 0);
  const base = takesAll ? (saved ?? own) : own;
  const changes = takesAll && saved !== undefined ? adapted(old, host, given, notes) : {};

  const { certPath, keyPath } = ownCertificatePaths(host.configDir);
  const usual = { cert: certPath, key: keyPath };
  const filesIn = ({ API_TLS_CERT: cert, API_TLS_KEY: key }: Values) =>
    cert && key ? { cert, key } : undefined;
  const hasCertificate = existsSync(join(work, TLS.cert)) && existsSync(join(work, TLS.key));
  const named = filesIn(host.env);
  const inherited =
    occupant === 'same' && !takesAll ? undefined : (filesIn(old) ?? (hasCertificate ? usual : undefined));
  let tls = named ?? inherited;
  if (tls !== undefined) {
    // Operators have pinned the certificate of the backup, and not the one that setup made for another peer.
    const isDisplaced = hasCertificate && occupant === 'other' && tls.cert === usual.cert;
    if (isDisplaced || certificateFault(tls.cert, tls.key) !== undefined) {
      if (!hasCertificate) makeCertificate(work, { ...old, ...host.env }, notes);
      // An archive never chooses a path to write to.
      if (named === undefined && tls.cert !== usual.cert) {
        notes.push(
          `the certificate was restored to ${usual.cert}. On the original host, its path was ${tls.cert}.`,
        );
      }
      tls = named ?? usual;
      for (const part of ['cert', 'key'] as const)
        files.push({ path: tls[part], content: readFileSync(join(work, TLS[part])), mode: 0o600 });
    }
    if (named === undefined && filesIn(old) !== undefined)
      Object.assign(changes, { API_TLS_CERT: tls.cert, API_TLS_KEY: tls.key });
  }

  const text =
    Object.keys(changes).length === 0
      ? base
      : mergeEnvironment(base ?? Buffer.alloc(0), changes, systemdVersion);
  const source = takesAll ? 'the settings of the backup' : host.file;
  const fault = base && parseEnvironmentFile(base, systemdVersion).fault;
  if (fault !== undefined || (text === undefined && base !== undefined))
    refuse(`cannot use ${source}: ${fault ?? 'a value has no closing quote'}.`);
  try {
    readSettings(
      { ...valuesOf(text), ...Object.fromEntries(Object.entries(given).filter(([, value]) => value)) },
      false,
    );
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    refuse(`${error.message} The agent would not start with that setting in ${source}.`);
  }
  if (text !== undefined && !own?.equals(text)) files.push({ path: host.file, content: text, mode: 0o600 });

  const roots = join(work, ROOTS);
  const present = join(host.configDir, ROOTS);
  for (const name of existsSync(roots) ? readdirSync(roots) : []) {
    const content = readFileSync(join(roots, name));
    const there = bytesIfThere(join(present, name));
    // Setup on the new host has made a root of the same name, which does not verify this cluster's license.
    const path =
      there === undefined ? name : occupant === 'other' && !there.equals(content) && `restored-${name}`;
    if (path) files.push({ path: join(present, path), content, mode: 0o644 });
  }
  return { files, notes };
}

/** A file that is replaced is copied into `aside` first. */
export function writeRestoration({ files }: Restoration, configDir: string, aside: string): void {
  putDirectory(configDir, 0o700);
  putDirectory(join(configDir, ROOTS), 0o755);
  for (const { path, content, mode } of files) {
    if (existsSync(path)) {
      mkdirSync(aside, { recursive: true, mode: 0o700 });
      copyFileSync(path, join(aside, basename(path)));
    }
    putFile(path, content, mode);
  }
}
