/** The only source of randomness. The daemon uses the system's generator; tests and the simulator use a seeded one. */
export interface Random {
  /** Returns an integer from 0 to `below` - 1. `below` must not exceed 2^32. */
  below(below: number): number;
  /** Returns `length` random bytes. */
  bytes(length: number): Uint8Array;
}
