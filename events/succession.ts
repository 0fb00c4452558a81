/** A host that is reinstalled or bootstrapped again returns as a new peer. Only its address and name tell whom it succeeds. */
interface Named {
  readonly id: string;
  readonly name: string;
  readonly address: string;
}

/** `address` is the stronger sign: hosts made from one image share a name. */
export function likenessOf(old: Named, next: Named): 'address' | 'name' | undefined {
  if (old.id === next.id) return undefined;
  if (old.address === next.address) return 'address';
  return old.name === next.name ? 'name' : undefined;
}
