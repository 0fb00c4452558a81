/** Shares one reading among the calls of a synchronous run, such as a list of all services. It expires at the next `await`. */
export function oncePerTick<Reading extends object>(read: () => Reading): () => Reading {
  let reading: Reading | undefined;
  return () => {
    if (reading === undefined) {
      reading = read();
      queueMicrotask(() => {
        reading = undefined;
      });
    }
    return reading;
  };
}
