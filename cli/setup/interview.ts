import { mkdirSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { INCOMPLETE_INVITATION, looksLikeInvitation, parseJoin } from '../address.ts';
import type { Inspection } from '../commands/agent.ts';
import { INTERNAL } from '../compose/contact.ts';
import type { Contact } from '../compose/plan.ts';
import { usageFailure } from '../failure.ts';
import type { Input } from '../input.ts';
import { type Answers, issuedLicense, type LicenseAnswer, type Standing } from './answers.ts';
import type { Asker } from './ask.ts';
import { canSelfSign, certificateFault, type TlsAnswer } from './certificate.ts';
import { checkLicense, customerFault, customerId, type Fault, lacksRoot, nameFault } from './checks.ts';

/** What the questions are asked against. */
export interface World {
  readonly input: Input;
  /** Undefined: nobody is there to answer. */
  readonly asker: Asker | undefined;
  readonly interfaces: Inspection['interfaces'];
  /** PARENT_INTERFACE as it is set already. */
  readonly parentInterface: string | undefined;
  readonly configDir: string;
  readonly rootDirectory: string;
  readonly now: number;
  readonly running: boolean;
  /** The settings name a certificate already. */
  readonly hasTls: boolean;
  /** Undefined: this host is to be bootstrapped. */
  readonly standing: Standing | undefined;
  /** Who answers at `host:port`. */
  readonly contactOf: (address: string) => Promise<Contact>;
}

export const refuseFlag = (flag: string, fault: string): never => {
  throw usageFailure(`--${flag}: ${fault}`);
};

export const missing = (what: string, flags: string): never => {
  throw usageFailure(`setup needs ${what}: give ${flags}, or run it on a terminal without --yes.`);
};

const trustDirectory = (world: World): string => join(world.configDir, 'trust-roots');

/** An answer may be used by a later run, from another directory. No shell has looked at it, so `~` and quotes are still there. */
const pathOf = <T extends string | undefined>(text: T) =>
  (text === undefined
    ? text
    : resolve(text.replace(/^(['"])(.*)\1$/, '$2').replace(/^~(?=\/)/, homedir()))) as T;

/** Where the license comes from. A pasted one is kept in the configuration directory. */
async function askLicense(world: World): Promise<LicenseAnswer> {
  const { input, asker } = world;
  const file = pathOf(input.text('license-file'));
  const customer = input.text('customer');
  const root = pathOf(input.text('trust-root'));
  const directory = pathOf(input.text('license-root')) ?? world.rootDirectory;
  if (file !== undefined && customer !== undefined)
    throw usageFailure('--license-file and --customer contradict each other; give one of them.');
  if (file !== undefined) {
    const { fault, rootFile } = checkLicense(file, trustDirectory(world), world.now, root);
    if (fault !== undefined) refuseFlag('license-file', fault);
    return { kind: 'file', path: file, ...(rootFile === undefined ? {} : { rootFile }) };
  }
  if (customer !== undefined) {
    const fault = customerFault(customer);
    if (fault !== undefined) refuseFlag('customer', fault);
    return { kind: 'issue', customer: customerId(customer), directory };
  }
  if (asker === undefined) return missing('a license', '--license-file FILE or --customer ID');

  const kind = await asker.choose({
    message: 'License',
    help: 'All hosts of a cluster share one license. On the first host you can issue it yourself, with a new signing key: the license root.',
    choices: [
      { name: 'a license file on this host', value: 'file' },
      { name: 'paste a license', value: 'paste' },
      { name: 'issue a new license here', value: 'issue' },
    ],
  });
  if (kind === 'issue') {
    const answer = await asker.text({
      message: 'Customer id',
      help: 'A short name of your organisation, without spaces, such as acme.',
      check: customerFault,
    });
    return { kind: 'issue', customer: customerId(answer), directory };
  }
  return kind === 'file' ? askLicenseFile(world, asker) : askPasted(world, asker);
}

/** A license that nobody here vouches for is taken, and its root asked for. */
const fileFault = (world: World, path: string): Fault => {
  const { fault } = checkLicense(path, trustDirectory(world), world.now);
  return fault === undefined || lacksRoot(fault) ? undefined : fault;
};

async function askLicenseFile(world: World, asker: Asker): Promise<LicenseAnswer> {
  const path = await asker.text({
    message: 'License file',
    fallback: 'license.json',
    check: (text) => fileFault(world, pathOf(text)),
  });
  return withRoot(world, asker, pathOf(path));
}

async function askPasted(world: World, asker: Asker): Promise<LicenseAnswer> {
  const path = issuedLicense(world.configDir);
  mkdirSync(world.configDir, { recursive: true, mode: 0o700 });
  for (let message = 'Paste the license, then an empty line:'; ; ) {
    writePrivateFile(path, await asker.document({ message }), { replace: true });
    const fault = fileFault(world, path);
    if (fault === undefined) return withRoot(world, asker, path);
    message = `${fault.replace(`${path} is`, 'This is')}\n  Paste the license again, then an empty line:`;
  }
}

async function withRoot(world: World, asker: Asker, path: string): Promise<LicenseAnswer> {
  const found = checkLicense(path, trustDirectory(world), world.now);
  if (found.fault === undefined)
    return { kind: 'file', path, ...(found.rootFile === undefined ? {} : { rootFile: found.rootFile }) };
  const rootFile = await asker.text({
    message: 'Public key of its issuer',
    help: 'This host does not trust the issuer of the license yet. The file root.pub is on the issuing host, by default in ~/arctic-root.',
    fallback: 'root.pub',
    check: (text) => checkLicense(path, trustDirectory(world), world.now, pathOf(text)).fault,
  });
  return { kind: 'file', path, rootFile: pathOf(rootFile) };
}

async function askName({ input, asker }: World): Promise<string> {
  const given = input.text('name');
  if (given !== undefined) {
    const fault = nameFault(given);
    if (fault !== undefined) refuseFlag('name', fault);
    return given;
  }
  const fallback = hostname().split('.')[0] ?? 'peer';
  const help = 'A peer is a host that runs an Arctic agent. Commands refer to it by this name.';
  return asker?.text({ message: 'Name of this peer', help, fallback, check: nameFault }) ?? fallback;
}

async function askParent({ input, asker, interfaces, parentInterface }: World): Promise<string> {
  const names = interfaces.map(({ name }) => name);
  const given = input.text('parent-interface') ?? parentInterface;
  if (given !== undefined) {
    if (!names.includes(given))
      refuseFlag(
        'parent-interface',
        `there is no interface ${given} that is up, only ${names.join(', ') || 'none'}.`,
      );
    return given;
  }
  const [first] = interfaces;
  if (first === undefined)
    throw usageFailure('this host has no interface that is up besides loopback; set one up first.');
  if (asker === undefined) return first.name;
  const choices = interfaces.map(({ name, addresses }) => ({
    name: addresses.length === 0 ? name : `${name}  ${addresses[0]}`,
    value: name,
  }));
  return asker.choose({
    message: 'Parent interface',
    help: 'Other peers reach this host at the address of this interface. A service with an interface of its own attaches it here.',
    choices,
  });
}

async function memberFault({ contactOf }: World, text: string): Promise<Fault> {
  const member = parseJoin(text);
  if (member === undefined)
    return looksLikeInvitation(text) ? INCOMPLETE_INVITATION : 'HOST:PORT, such as 10.0.0.2:8080.';
  const contact = await contactOf(member.address);
  if (contact.kind === 'bare') return "the agent there is in no cluster yet: run 'arctic setup' there first.";
  return contact.kind === 'unreachable' && contact.reason !== INTERNAL
    ? `no peer answers there: ${contact.reason}.`
    : undefined;
}

/** The cluster to join, or whether the new one requires invitations. */
async function askCluster(world: World): Promise<Answers> {
  const { input, asker } = world;
  if (input.flag('closed') && input.text('join') !== undefined)
    refuseFlag('closed', "it applies to a new cluster; after --join, run 'arctic cluster close'.");
  const member = parseJoin((await askJoin(world)) ?? '');
  if (member !== undefined) return { join: member.address, invitation: member.secret, closed: false };
  const question = 'Require an invitation from new hosts? Otherwise the license is enough.';
  return {
    join: null,
    closed: input.flag('closed') || (await asker?.confirm({ message: question, fallback: true })) === true,
  };
}

/** The member to join or its invitation, as typed; null for the first peer. */
async function askJoin(world: World): Promise<string | null> {
  const { input, asker } = world;
  const check = (text: string) => memberFault(world, text);
  const given = input.text('join');
  if (given !== undefined) {
    const fault = await check(given);
    if (fault !== undefined) refuseFlag('join', fault);
    return given;
  }
  if (asker === undefined || input.flag('first') || input.flag('closed')) return null;
  const choice = await asker.choose({
    message: 'Cluster',
    help: 'The peers of a cluster share one configuration and carry traffic for each other.',
    choices: [
      { name: 'a new one: this is its first peer', value: 'first' },
      { name: 'join an existing one', value: 'join' },
    ],
  });
  if (choice === 'first') return null;
  return asker.text({ message: 'Invitation, or HOST:PORT of a peer', check });
}

/** Null: plain HTTP, or TLS as it is configured already. */
async function askTls({ input, asker, running, hasTls }: World): Promise<TlsAnswer | null> {
  const [cert, key] = [pathOf(input.text('tls-cert')), pathOf(input.text('tls-key'))];
  const files = (cert ?? key) !== undefined;
  if (files || input.flag('tls-self-signed')) {
    const flag = files ? 'tls-cert' : 'tls-self-signed';
    if (running && !hasTls)
      refuseFlag(flag, 'the agent is running without TLS; stop it, then run setup again.');
    if (!files)
      return canSelfSign() ? 'self-signed' : refuseFlag(flag, 'the program openssl is not installed.');
    if (cert === undefined || key === undefined || input.flag('tls-self-signed'))
      throw usageFailure('give both --tls-cert and --tls-key, or --tls-self-signed alone.');
    const fault = certificateFault(cert, key);
    return fault === undefined ? { cert, key } : refuseFlag(flag, fault);
  }
  if (asker === undefined || running || hasTls) return null;
  const choice = await asker.choose({
    message: 'TLS for the API',
    help: "Traffic between peers is encrypted anyway. TLS protects operators' secrets on their way to this agent.",
    choices: [
      ...(canSelfSign()
        ? [{ name: 'a self-signed certificate (remote clients must trust it)', value: 'self-signed' }]
        : []),
      { name: 'a certificate and key on this host', value: 'files' },
      { name: 'none: plain HTTP', value: 'none' },
    ],
  });
  if (choice !== 'files') return choice === 'self-signed' ? choice : null;
  const certFile = pathOf(
    await asker.text({
      message: 'Certificate file, in PEM',
      check: (text) => certificateFault(pathOf(text)),
    }),
  );
  const keyFile = await asker.text({
    message: 'Key file, in PEM',
    check: (text) => certificateFault(certFile, pathOf(text)),
  });
  return { cert: certFile, key: pathOf(keyFile) };
}

/** Every answer that can be had before anything is done. `save` is called after each, so that none is asked twice. */
export async function interview(
  world: World,
  saved: Answers,
  save: (answers: Answers) => void,
): Promise<Answers> {
  const { input } = world;
  let answers = saved;
  const keep = (more: Answers) => {
    answers = { ...answers, ...more };
    save(answers);
  };
  const given = (...flags: string[]) => flags.some((flag) => input.text(flag) !== undefined);
  const { standing } = world;
  // What a bootstrap settles for good is asked before it only.
  if (standing === undefined) {
    if (answers.license === undefined || given('license-file', 'customer'))
      keep({ license: await askLicense(world) });
    if (answers.name === undefined || given('name')) keep({ name: await askName(world) });
  } else if (standing.name !== undefined) keep({ name: standing.name });
  if (answers.parent === undefined || given('parent-interface')) keep({ parent: await askParent(world) });
  if (
    given('tls-cert', 'tls-key') ||
    input.flag('tls-self-signed') ||
    (answers.tls === undefined && !answers.agreed && standing === undefined)
  )
    keep({ tls: await askTls(world) });
  if (
    given('join') ||
    input.flag('first') ||
    input.flag('closed') ||
    (answers.join === undefined && !standing?.others)
  )
    keep(await askCluster(world));
  return answers;
}
