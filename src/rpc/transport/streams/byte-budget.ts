/** Bytes that some share: what one of them holds the others can't have. */
export class Pool {
  readonly mostBytes: number;
  #usedBytes = 0;

  constructor(mostBytes: number) {
    this.mostBytes = mostBytes;
  }

  /** False, and nothing is taken, when there are not as many left. */
  take(bytes: number): boolean {
    if (this.#usedBytes + bytes > this.mostBytes) return false;
    this.#usedBytes += bytes;
    return true;
  }

  give(bytes: number): void {
    this.#usedBytes -= bytes;
  }
}
