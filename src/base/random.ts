/** The only source of chance. The daemon passes the system's, tests and the simulator a seeded one. */
export interface Random {
  /** An integer in 0 … `below` - 1; `below` is at most 2^32. */
  below(below: number): number;
  /** `length` random bytes. */
  bytes(length: number): Uint8Array;
}
