import type { Input } from './input.ts';

/** `--role` and `--reach` as fields of a request. An older agent refuses both, so an absent flag gives no field. */
export function roleFields(input: Input): { readonly role?: string; readonly reach?: readonly string[] } {
  const [role, reach] = [input.text('role'), input.list('reach')];
  return { ...(role !== undefined && { role }), ...(reach !== undefined && { reach }) };
}
