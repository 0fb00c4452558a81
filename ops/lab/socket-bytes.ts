/** The memory of all sockets in the output of `ss -m`: their receive queues, send queues and reserves. */
export function socketBytes(listing: string): number {
  const sockets = listing.matchAll(/skmem:\(r(\d+),.*?,f(\d+),w(\d+)/g);
  return [...sockets].flatMap((one) => one.slice(1)).reduce((sum, bytes) => sum + Number(bytes), 0);
}
