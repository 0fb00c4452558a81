/** A connection passes at most so many hubs, which ends a loop. `kMostHubs` of src/native/relay/ends/junction.h. */
export const MOST_HUBS = 4;
