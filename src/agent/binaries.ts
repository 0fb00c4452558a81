import Database from 'better-sqlite3';
import { loadAddon } from '../native/addon.ts';
import { loadRelayAddon } from '../native/relay/addon.ts';

/** Loads every binary that the agent needs. Throws if one does not load. */
export function loadBinaries(): void {
  new Database(':memory:').close();
  loadAddon();
  loadRelayAddon();
}
