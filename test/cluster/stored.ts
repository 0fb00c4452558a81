/** The schedules in fixtures/schedules. They are data, so a new kind of step changes none of them. */
import { readdirSync, readFileSync } from 'node:fs';
import type { Schedule } from './schedule.ts';

const FOLDER = new URL('../../fixtures/schedules/', import.meta.url);

export const storedNames = (prefix: string): string[] =>
  readdirSync(FOLDER)
    .filter((file) => file.startsWith(prefix))
    .map((file) => file.replace('.json', ''));

export const storedSchedule = (name: string): Schedule =>
  JSON.parse(readFileSync(new URL(`${name}.json`, FOLDER), 'utf8'));
