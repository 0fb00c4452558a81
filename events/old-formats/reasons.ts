/** Released event types store only a text. The patterns quote those releases, so they never change when a text is reworded. */

/** The `reason` of `reconcile.failed`, by the id of each service. Undefined if the whole pass failed. */
export function readFailedServices(text: string): ReadonlyMap<string, string> | undefined {
  if (!text.startsWith('svc_')) return undefined;
  const parts = text.matchAll(/(svc_\w{26}): (.*?)(?=; svc_\w{26}: |$)/gs);
  return new Map([...parts].map(([, id = '', reason = '']) => [id, reason]));
}
