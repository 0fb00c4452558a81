/** Names of time zones. */

/** IANA's names of three letters. ICU also accepts Java's, in which BST is Bangladesh and IST is never Ireland. */
const SHORT_NAMES = /^(UTC|UCT|GMT|CET|EET|MET|WET|EST|MST|HST|PRC|ROC|ROK)$/i;

/** The canonical name; undefined unless `name` is an IANA time zone. */
export function zoneNamed(name: string): string | undefined {
  if (name === 'UTC') return name;
  if (/^[a-z]{3}$/i.test(name) && !SHORT_NAMES.test(name)) return undefined;
  try {
    return new Intl.DateTimeFormat('en-US', { timeZone: name }).resolvedOptions().timeZone;
  } catch {
    return undefined;
  }
}
