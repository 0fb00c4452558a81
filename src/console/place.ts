/** The view as an address: everything after the `#`, so that a link shows a colleague the same. */

import { useEffect, useState } from 'preact/hooks';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { calendarSpan, durationOf } from '../vocabulary/time/moment.ts';
import { queryText } from './api.ts';

const KEYS = [
  // The two marks of the timeline, each a position or a time. Without `at` the view is live.
  'at',
  'from',
  // The length and the end of the timeline.
  'span',
  'end',
  // `local` shows times in the browser's zone.
  'zone',
  // The member whose log is shown, the selected service or site, and a filter of its routes.
  'host',
  'focus',
  'route',
  // The filters of the history.
  'service',
  'site',
  'network',
  // The flow of the page Which.
  'client',
  'server',
  'protocol',
  'port',
  // The filter of the event list.
  'search',
  'kind',
  'cursor',
] as const;

export type Move = { readonly [Key in (typeof KEYS)[number] | 'page']?: string | undefined };
export type Place = Move & { readonly page: string };

function readPlace(): Place {
  const [page, query] = location.hash.slice(2).split('?');
  const given = new URLSearchParams(query);
  return {
    page: page || 'map',
    ...Object.fromEntries(KEYS.map((key) => [key, given.get(key) || undefined])),
  };
}

/** The secret of a sign-in link. It leaves the address, so that a shared view or the history does not hold it. `view` replaces the link's own. */
export function takeSecret(view: string): string | undefined {
  const secret = new URLSearchParams(location.hash.split('?')[1]).get('secret');
  if (secret !== null) history.replaceState(null, '', view || hrefOf(readPlace(), {}));
  return secret ?? undefined;
}

export function hrefOf(place: Place, move: Move): string {
  const { page = 'map', ...query } = { ...place, cursor: undefined, ...move };
  return `#/${page}${queryText(query)}`;
}

/** The period of the timeline and the plots, as the API takes it. */
export function rangeOf({ span = '', end = '' }: Place): {
  readonly since?: string;
  readonly until?: string;
} {
  const length = durationOf(span);
  const last = calendarSpan(end)?.last;
  if (length === undefined) return {};
  return last === undefined ? { since: span } : { since: isoTime(Math.max(0, last - length)), until: end };
}

/** `preview` leaves the address alone: browsers limit how often it may change, and a drag is one step of the history. */
export type Go = (move: Move, how?: 'push' | 'replace' | 'preview') => void;

export function usePlace(): readonly [Place, Go] {
  const [place, setPlace] = useState(readPlace);
  useEffect(() => {
    const follow = () => setPlace(readPlace());
    addEventListener('hashchange', follow);
    follow();
    return () => removeEventListener('hashchange', follow);
  }, []);
  const go: Go = (move, how = 'push') => {
    const current = readPlace();
    if (how === 'preview') return setPlace({ ...current, ...move, page: current.page });
    history[how === 'push' ? 'pushState' : 'replaceState'](null, '', hrefOf(current, move));
    setPlace(readPlace());
  };
  return [place, go];
}
