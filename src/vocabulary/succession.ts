/** A host that is reinstalled or bootstrapped again returns as a new peer. Only its address and name tell whom it succeeds. */
interface Named {
  readonly id: string;
  readonly name: string;
  readonly address: string;
  readonly role?: string | undefined;
}

/** `address` is the stronger sign: hosts made from one image share a name. */
export function likenessOf(old: Named, next: Named): 'address' | 'name' | undefined {
  if (old.id === next.id) return undefined;
  // A limited member can take any address, but not a name.
  if (next.role === 'limited' && old.name !== next.name) return undefined;
  if (old.address === next.address) return 'address';
  return old.name === next.name ? 'name' : undefined;
}
