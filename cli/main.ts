#!/usr/bin/env -S node --
import manifest from '../package.json' with { type: 'json' };
import { brokenInstallation, damagedFile, loadFault } from '../src/installation.ts';
// The -- keeps Node from taking our own --env-file for its own.
// This file is bundled alone and for old Node versions, so that it can say why the rest does not load.
import { EXIT } from '../src/vocabulary/errors.ts';
import { systemReason } from './failure.ts';

process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // A reader that closes its end (`arctic events list | head`) ends the command; it is no fault.
  if (error.code === 'EPIPE') process.exit(process.exitCode ?? 0);
  process.stderr.write(`Error: cannot write the output: ${systemReason(error)}.\n`);
  process.exit(1);
});
// Notes and logs that nobody reads any more are no reason to stop, least of all for an agent.
process.stderr.on('error', () => {});

function refuse(message: string): number {
  process.stderr.write(`Error: ${message}\n`);
  return EXIT.configuration;
}

async function start(): Promise<number> {
  const oldest = Number(manifest.engines.node.replace('>=', ''));
  if (Number.parseInt(process.versions.node, 10) < oldest)
    return refuse(
      `Arctic needs Node.js ${oldest} or newer, but ${process.execPath} is ${process.version}: install a newer one, or ` +
        "Arctic's .deb or release archive, both of which include Node.js.",
    );
  return import('./program.ts').then(
    ({ main }) => main(process.argv.slice(2), process.env),
    (error: unknown) => refuse(brokenInstallation(loadFault(error) ?? damagedFile() ?? String(error))),
  );
}

void start().then((code) => {
  process.exitCode = code;
});
