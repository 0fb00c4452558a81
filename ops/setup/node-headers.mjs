// Finds the C++ headers of the Node that runs. Binaries built with the headers of another Node do not load.
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

function belongsToThisNode(prefix) {
  const header = join(prefix, 'include', 'node', 'node_version.h');
  if (!existsSync(header)) return false;
  const major = /#define NODE_MAJOR_VERSION (\d+)/.exec(readFileSync(header, 'utf8'))?.[1];
  return major === process.versions.node.split('.')[0];
}

/**
 * The environment for node-gyp, which prefers npm's `nodedir` to its own arguments. Without matching headers on this
 * host, node-gyp downloads them.
 */
export function gypEnvironment(env) {
  const isNodedir = (name) => /^npm_(package_)?config_(node_gyp_)?nodedir$/i.test(name);
  const entries = Object.entries(env);
  const configured = entries.filter(([name]) => isNodedir(name)).map(([, value]) => value);
  const prefix = [dirname(dirname(process.execPath)), ...configured].find(belongsToThisNode);
  return { ...Object.fromEntries(entries.filter(([name]) => !isNodedir(name))), npm_config_nodedir: prefix };
}
