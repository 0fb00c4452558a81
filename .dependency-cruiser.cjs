/**
 * The import rule (ops/docs/architecture.md). A room imports itself, packages, the rooms listed for it, and the types of
 * contracts.
 * It takes swc to read the sources: TypeScript 7 has no interface for the cruiser, which then cruises nothing and
 * reports success. ops/test/checks.ts therefore compares what was cruised with what is on disk.
 */
const NFT_BUILDERS = [
  ...['canonical', 'expressions', 'queue', 'tcp-options'].map((name) => `src/kernel/nft/${name}.ts`),
  'src/kernel/rt/cidr.ts',
];

const ROOMS = {
  'src/vocabulary': [],
  'src/scheduling': [],
  events: [],
  projections: ['events', 'src/audit/contract.ts', 'src/audit/format.ts'],
  'src/audit': ['events'],
  'src/report': ['events', 'projections', 'src/audit'],
  'src/commands': ['events', 'projections'],
  'src/health': ['events'],
  'src/api': [
    'events',
    'projections',
    'src/audit',
    'src/report',
    'src/commands',
    'src/identity',
    'src/health',
  ],
  'src/gossip': ['events', 'projections', 'src/audit', 'src/commands', 'src/identity'],
  'src/rules': ['events', 'projections', ...NFT_BUILDERS],
  'src/reconcilers': ['events', 'projections', 'src/kernel', 'src/engines', 'src/rules'],
  'src/kernel': ['src/native'],
  'src/engines': ['src/kernel', 'src/native'],
  'src/line-test': ['events', 'src/kernel', 'src/native'],
  'src/native': ['src/installation.ts'],
  'src/identity': ['events'],
  'src/desired-state': ['events', 'projections', 'src/commands', 'src/engines'],
  'src/direct': ['events', 'projections', 'src/desired-state'],
  'src/outcomes': ['events', 'projections', 'src/engines', 'src/kernel', 'src/native', 'src/rules'],
  'src/paths': ['events', 'src/engines'],
  'src/measurements': ['events', 'src/kernel', 'src/rules'],
  'src/host': [
    'events',
    'projections',
    'src/health',
    'src/identity',
    'src/kernel',
    'src/reconcilers',
    'src/rules',
    'src/settings.ts',
  ],
  'src/settings.ts': ['events'],
  'src/installation.ts': [],
  'src/version.ts': ['src/installation.ts'],
  // Runs in the browser, as a second client of the API.
  'src/console': ['events', 'projections/verdict', 'src/audit', 'cli/answers.ts', 'cli/output/shell-word.ts'],
  'src/agent': ['events', 'projections', 'src'],
  cli: [
    'events',
    'projections',
    'src/audit',
    'src/report',
    'src/commands',
    'src/identity',
    'src/health',
    'src/settings.ts',
    'src/version.ts',
    'src/installation.ts',
  ],
};

/** Composition roots: the agent with its process, and the two short jobs done in its place while it does not run. */
const AGENT = '^src/(agent/(agent|binaries|process)|host/(cleanup|inspection))\\.ts$';
const AGENT_COMMAND = '^cli/commands/agent\\.ts$';
/** The API's questions on a copied database, and the one file that loads them. */
const OFFLINE = '^src/api/offline\\.ts$';
const OFFLINE_USER = '^cli/client/offline-exchange\\.ts$';
const ADDON = '^src/native/addon\\.ts$';

const within = (place) => (place.endsWith('.ts') ? `^${place.replaceAll('.', '\\.')}$` : `^${place}/`);
const OURS = '^(events|projections|src|cli|fixtures|ops|test)/';

/** Files whose types every room of src/ and the CLI may import. ops/test/checks.ts knows the rule by its name. */
const CONTRACTS = ['/contract\\.ts$', '^src/api/schemas/', '^projections/views\\.ts$'];
const INNERMOST = ['src/vocabulary', 'src/scheduling', 'events', 'projections'];
/** Every room shares these words, and the event loop. */
const LEAVES = ['src/vocabulary', 'src/scheduling'];

const rooms = Object.entries(ROOMS).flatMap(([room, allowed]) => {
  const from = { path: within(room) };
  const open = [room, ...LEAVES, ...allowed].map(within).concat(room === 'cli' ? [AGENT, OFFLINE] : []);
  return [
    {
      name: `room-${room.replace('/', '-')}`,
      comment: `${room} may import ${allowed.length === 0 ? 'nothing of ours' : allowed.join(', ')}`,
      severity: 'error',
      from,
      to: { path: OURS, pathNot: INNERMOST.includes(room) ? open : [...open, ...CONTRACTS] },
    },
    {
      name: 'contracts-give-types-only',
      comment: "use `import type` for another room's contract",
      severity: 'error',
      from,
      to: { path: CONTRACTS, pathNot: open, dependencyTypesNot: ['type-only', 'type-import'] },
    },
  ];
});

// The cruiser has no option that turns on swc's JSX syntax, which the console's sources need.
const swc = require('@swc/core').Compiler.prototype;
const { parseFileSync } = swc;
swc.parseFileSync = function (path, options) {
  return parseFileSync.call(this, path, { ...options, tsx: path.endsWith('.tsx') });
};

module.exports = {
  forbidden: [
    ...rooms,
    {
      name: 'cli-starts-the-agent-lazily',
      comment:
        'the CLI runs where the add-on does not load: only `arctic agent` imports the agent, when it is run',
      severity: 'error',
      from: { path: '^cli/', pathNot: AGENT_COMMAND },
      to: { path: AGENT },
    },
    {
      name: 'one-file-reads-offline',
      comment: "the API's handlers are loaded only for --db, through cli/client/offline-exchange.ts",
      severity: 'error',
      from: { path: '^cli/', pathNot: OFFLINE_USER },
      to: { path: OFFLINE },
    },
    {
      name: 'agent-command-imports-dynamically',
      comment: 'a static import would load the add-on with every command',
      severity: 'error',
      from: { path: AGENT_COMMAND },
      to: { path: AGENT, dynamic: false, dependencyTypesNot: ['type-import'] },
    },
    {
      name: 'every-file-has-a-room',
      comment: 'move the file into a room, or add its room to .dependency-cruiser.cjs',
      severity: 'error',
      from: {},
      module: { path: '^src/', pathNot: Object.keys(ROOMS).map(within), numberOfDependentsLessThan: 100 },
    },
    {
      name: 'product-needs-no-tooling',
      comment: 'what is installed does not contain ops, test or fixtures',
      severity: 'error',
      from: { path: '^(events|projections|src|cli)/' },
      to: { path: '^(ops|test|fixtures)/' },
    },
    {
      name: 'one-file-loads-the-add-on',
      comment: 'only src/native/addon.ts loads native code, by createRequire',
      severity: 'error',
      from: { path: '^(events|projections|src|cli)/', pathNot: ADDON },
      to: { path: ['\\.node$', '^(node:)?module$'] },
    },
    {
      name: 'properties-have-a-seed',
      comment: 'import fast-check from test/properties.ts, which sets its seed',
      severity: 'error',
      from: { pathNot: '^test/properties\\.ts$' },
      to: { path: 'node_modules/fast-check/' },
    },
    {
      name: 'no-cycles',
      comment: 'a cycle has no order to be read in',
      severity: 'error',
      from: {},
      to: { circular: true },
    },
  ],
  options: {
    parser: 'swc',
    tsPreCompilationDeps: true,
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '^(dist|\\.lab|\\.tap)/' },
    enhancedResolveOptions: {
      extensions: ['.ts', '.tsx', '.js', '.mjs', '.cjs', '.json', '.node'],
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default', 'types', 'require'],
    },
  },
};
