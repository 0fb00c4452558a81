import type { EngineRoute, EngineRoutes } from './contract.ts';

/**
 * Returns the function that gives the records of a class as the native threads search them, one piece for each block. A block is
 * encoded once. The pieces are latin1 strings, because a small Buffer would keep its whole pool alive.
 */
export function createRoutePacker(hexOf: (route: EngineRoute) => string) {
  const packed = new WeakMap<readonly EngineRoute[], string>();
  return ({ blocks }: EngineRoutes[number]): readonly string[] =>
    blocks.map((block) => {
      let records = packed.get(block);
      if (records === undefined) {
        records = Buffer.from(block.map(hexOf).join(''), 'hex').toString('latin1');
        packed.set(block, records);
      }
      return records;
    });
}
