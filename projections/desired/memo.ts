/** Keeps the last result of a pure function while it is called with the same objects. */
export function memoLast<Inputs extends readonly unknown[], Result>(
  compute: (...inputs: Inputs) => Result,
): (...inputs: Inputs) => Result {
  let last: { readonly inputs: Inputs; readonly result: Result } | undefined;
  return (...inputs) => {
    if (last === undefined || last.inputs.some((input, at) => input !== inputs[at]))
      last = { inputs, result: compute(...inputs) };
    return last.result;
  };
}
