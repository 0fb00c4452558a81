/** Adds these rows to the tables of settings as their modules load. */
import { registerHooks } from 'node:module';

const NEW = { since: '2.1.0', help: 'An example.' };
const ROWS = {
  service: {
    idle_minutes: {
      ...NEW,
      kind: 'integer',
      min: 0,
      max: 60,
      default: 5,
      flag: 'idle',
      key: 'idle',
      title: 'Idle',
    },
    logged: {
      ...NEW,
      kind: 'boolean',
      default: false,
      flag: 'logged',
      key: 'logged',
      title: 'Logged',
      forLimited: true,
    },
  },
  route: { counted: { ...NEW, kind: 'boolean', default: false, unset: false } },
  peer: { labels: { ...NEW, kind: 'list', default: [], title: 'Labels' } },
  site: { tier: { ...NEW, kind: 'choice', choices: ['gold', 'basic'], default: 'basic', title: 'Tier' } },
};

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const rows = ROWS[/vocabulary\/(\w+)-settings\.ts/.exec(url)?.[1]];
    if (rows === undefined) return loaded;
    const source = String(loaded.source).replace(/\b(TABLE|ADDED) ?= ?\{/, `$&...${JSON.stringify(rows)},`);
    return { ...loaded, source };
  },
});
