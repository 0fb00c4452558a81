/** Classic BPF (linux/filter.h), by which a socket is woken only for what it wants. */
import { writeHost16, writeHost32 } from '../native/byte-order.ts';

/** Loads are big-endian, from an offset in the packet. */
export const LOAD_BYTE = 0x30;
export const LOAD_HALF = 0x28;
export const LOAD_WORD = 0x20;
export const JUMP_IF_EQUAL = 0x15;
/** How many bytes of the packet are let through; 0: none. */
export const RETURN = 0x06;
export const ALL = 0xffff_ffff;

/** struct sock_filter; jumps count the instructions that are passed over. */
type Instruction = readonly [code: number, jumpTrue: number, jumpFalse: number, k: number];

const INSTRUCTION_BYTES = 8;

export function assemble(program: readonly Instruction[]): Buffer {
  const bytes = Buffer.alloc(program.length * INSTRUCTION_BYTES);
  program.forEach(([code, jumpTrue, jumpFalse, k], index) => {
    const at = index * INSTRUCTION_BYTES;
    writeHost16(bytes, code, at);
    bytes.set([jumpTrue, jumpFalse], at + 2);
    writeHost32(bytes, k, at + 4);
  });
  return bytes;
}
