/** The machine code of a package: Node from the npm registry, and the add-ons compiled for it on the oldest supported Debian. */
import { createHash } from 'node:crypto';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { debianRoot, runInRoot } from './debian-root.ts';
import { cached, filesOf, ROOT, run, sha256 } from './steps.ts';

/** The newest LTS. After a change, take each `integrity` from `npm view node-linux-ARCH@VERSION dist.integrity`. */
export const NODE_VERSION = '26.15.1';

export const ARCHITECTURES = {
  x64: {
    debian: 'amd64',
    triplet: 'x86_64-linux-gnu',
    libraries: 'usr/lib/x86_64-linux-gnu',
    integrity:
      'sha512-82fwYN3CqtVzekJVN9X42nvUc15qwR7kfgT0+njmxH/edUbwyqicOE+8pZ0CMxFqb1lZRi6kUjpoN7JQ5fkmLQ==',
  },
  arm64: {
    debian: 'arm64',
    triplet: 'aarch64-linux-gnu',
    libraries: 'usr/aarch64-linux-gnu/lib',
    integrity:
      'sha512-NK7EaNKQmgpHGI3bk48eZsXdgLUlg5Bj3kFw0xZqdDcNnZqlIZzcmUeR9NmMTIanFSIpVzrcTi9zOzfdFoyxFQ==',
  },
} as const;
export type Architecture = keyof typeof ARCHITECTURES;

/** A third party's part of a package. */
export interface Component {
  readonly name: string;
  readonly version: string;
  readonly purl: string;
  /** An SPDX expression. */
  readonly license: string;
  readonly licenseFiles: readonly string[];
}

export interface Binaries {
  readonly architecture: Architecture;
  /** Node, and the shared libraries that a bare host lacks. */
  readonly runtime: readonly string[];
  readonly components: readonly Component[];
  /** Directories with the compiled `.node` files. */
  readonly sqlite: string;
  readonly addons: string;
}

const FLAGS = '-O2 -idirafter /include';
const HARDENING = join(ROOT, 'src/native/hardening.gypi');

/** The binaries that come with better-sqlite3 need a newer glibc, and lack some protections. The add-ons include the file themselves. */
const HARDEN_SQLITE = '-- -Dforce_build=1 -I hardening.gypi';

export const compilerRoot = (): string => debianRoot(11, ['g++', 'g++-aarch64-linux-gnu', 'make', 'python3']);

function packagedNode(architecture: Architecture): string {
  const { integrity } = ARCHITECTURES[architecture];
  const name = `node-linux-${architecture}`;
  return cached(name, integrity, (cwd) => {
    run(['npm', 'pack', '--fetch-retries=1', `--pack-destination=${cwd}`, `${name}@${NODE_VERSION}`], {
      cwd,
    });
    const archive = join(cwd, `${name}-${NODE_VERSION}.tgz`);
    const found = `sha512-${createHash('sha512').update(readFileSync(archive)).digest('base64')}`;
    if (found !== integrity)
      throw new Error(`${name}@${NODE_VERSION} has the checksum ${found}, not ${integrity}`);
    run(['tar', '-xzf', archive, '--strip-components=1', '--no-same-owner'], { cwd });
    rmSync(archive);
  });
}

/** Node, and the OpenSSL inside it, which the add-ons use too. Node's license file has both texts. */
function nodeComponents(node: string): readonly Component[] {
  const headers = join(node, 'include/node/openssl');
  const openssl = filesOf(headers)
    .filter((file) => basename(file) === 'opensslv.h')
    .map((file) => /define OPENSSL_VERSION_STR "(.+)"/.exec(readFileSync(join(headers, file), 'utf8'))?.[1])
    .find((version) => version !== undefined);
  if (openssl === undefined) throw new Error(`${headers} states no version`);
  const generic = (name: string, version: string) => ({
    name,
    version,
    purl: `pkg:generic/${name}@${version}`,
  });
  return [
    { ...generic('node', NODE_VERSION), license: 'MIT', licenseFiles: [join(node, 'LICENSE')] },
    { ...generic('openssl', openssl), license: 'Apache-2.0', licenseFiles: [] },
  ];
}

/** Caches the `.node` files that `build` leaves in its directory, where `project/` holds a copy of the sources. */
function compiled(
  name: string,
  project: string,
  recipe: readonly string[],
  build: (directory: string) => void,
): string {
  const sources = filesOf(project).filter((file) => /^(?!build\/).*\.([ch](pp)?|cc|gypi?|js)$/.test(file));
  const digests = sources.map((file) => [file, sha256(readFileSync(join(project, file)))]);
  return cached(name, [...recipe, digests, readFileSync(HARDENING, 'utf8')], (directory) => {
    cpSync(HARDENING, join(directory, 'project/hardening.gypi'));
    for (const file of sources) cpSync(join(project, file), join(directory, 'project', file));
    build(directory);
    rmSync(join(directory, 'project'), { recursive: true });
  });
}

/** Runs node-gyp at fixed paths with a fixed compiler, so that the result does not depend on this host. */
function compile(name: string, project: string, architecture: Architecture, gyp = ''): string {
  const { triplet, integrity } = ARCHITECTURES[architecture];
  const script = `cd /build/project
    export PATH=/node/bin:$PATH CC=${triplet}-gcc CXX=${triplet}-g++ AR=${triplet}-ar
    export CFLAGS='${FLAGS}' CXXFLAGS='${FLAGS}'
    node /node_modules/node-gyp/bin/node-gyp.js rebuild --loglevel=warn --jobs=max --arch=${architecture} --nodedir=/target ${gyp}
    cp build/Release/*.node /build`;
  return compiled(`${name}-${architecture}`, project, [integrity, script], (directory) => {
    runInRoot(compilerRoot(), script, {
      '/build': directory,
      '/node': packagedNode('x64'),
      '/target': packagedNode(architecture),
      '/node_modules': join(ROOT, 'node_modules'),
      '/include': join(ROOT, 'ops/package/include'),
    });
  });
}

/** A copy of the programs in a cache entry without their symbol tables. The entry keeps them, for reading a core dump. */
function stripped(directory: string, architecture: Architecture, files = '*.node'): string {
  const script = `cd /from; for file in ${files}; do ${ARCHITECTURES[architecture].triplet}-strip --strip-unneeded -o /to/\${file##*/} $file; done`;
  return cached('stripped', [basename(directory), script], (to) => {
    runInRoot(compilerRoot(), script, { '/from': directory, '/to': to });
  });
}

/** For tests: the package's Node with this clone's binaries, which use N-API and so load in every Node. */
export function hostBinaries(): Binaries {
  const architecture = process.arch === 'arm64' ? 'arm64' : 'x64';
  const node = packagedNode(architecture);
  return {
    architecture,
    runtime: [join(node, 'bin/node'), run(['g++', '-print-file-name=libatomic.so.1']).trim()],
    components: nodeComponents(node),
    sqlite: join(ROOT, 'node_modules/better-sqlite3/build/Release'),
    addons: join(ROOT, 'src/native/build/Release'),
  };
}

export function releaseBinaries(architecture: Architecture): Binaries {
  const root = compilerRoot();
  const node = packagedNode(architecture);
  const [, gcc = ''] = runInRoot(root, 'dpkg-query --show libatomic1').trim().split('\t');
  return {
    architecture,
    runtime: [
      join(stripped(node, architecture, 'bin/node'), 'node'),
      join(root, ARCHITECTURES[architecture].libraries, 'libatomic.so.1'),
    ],
    components: [
      ...nodeComponents(node),
      {
        name: 'libatomic1',
        version: gcc,
        purl: `pkg:deb/debian/libatomic1@${gcc}`,
        license: 'GPL-3.0-or-later WITH GCC-exception-3.1',
        licenseFiles: ['doc/gcc-10-base/copyright', 'common-licenses/GPL-3'].map((file) =>
          join(root, 'usr/share', file),
        ),
      },
    ],
    sqlite: stripped(
      compile('sqlite', join(ROOT, 'node_modules/better-sqlite3'), architecture, HARDEN_SQLITE),
      architecture,
    ),
    addons: stripped(compile('add-ons', join(ROOT, 'src/native'), architecture), architecture),
  };
}
