import type { Input } from './input.ts';

/** The terms of an admission as fields of a request. An absent flag gives no field. */
export function roleFields(input: Input) {
  const [role, reach, client_networks, covers] = [
    input.text('role'),
    input.list('reach'),
    input.list('client-networks'),
    input.list('covers'),
  ];
  return {
    ...(role !== undefined && { role }),
    ...(reach !== undefined && { reach }),
    ...(client_networks !== undefined && { client_networks }),
    ...(covers !== undefined && { covers }),
  };
}
