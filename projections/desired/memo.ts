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

/** Keeps the result of a pure function for each object that it was called with. The objects must not change. */
export function memoEach<Input extends object, Result>(
  compute: (input: Input) => Result,
): (input: Input) => Result {
  const results = new WeakMap<Input, Result>();
  return (input) => {
    if (!results.has(input)) results.set(input, compute(input));
    return results.get(input) as Result;
  };
}
