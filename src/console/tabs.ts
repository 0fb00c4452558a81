/** Shares a sign-in between the tabs of one console, so that a link opens its view in a new tab. No token is stored beyond a tab. */
import { type Grant, keepGrant, keptGrant, storageKey } from './api.ts';

/**
 * Answers the other tabs.
 * @param onGrant gets the sign-in of another tab, while this one has none
 */
export function joinTabs(onGrant: (grant: Grant) => void) {
  const channel = new BroadcastChannel(storageKey());
  const offer = () => keptGrant() && channel.postMessage(keptGrant());
  channel.onmessage = ({ data }: MessageEvent<Grant | 'ask'>) => {
    if (data === 'ask') offer();
    else if (keptGrant() === undefined) onGrant(keepGrant(data));
  };
  return { offer, ask: () => channel.postMessage('ask') };
}
