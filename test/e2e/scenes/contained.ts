/** The start of a command line that runs the rest of it with a read-only /proc/sys, as in a container. */
export const READ_ONLY_SYSCTLS = [
  'unshare',
  '--mount',
  'sh',
  '-ec',
  'mount --bind -o ro /proc/sys /proc/sys; exec "$@"',
  'sh',
];
