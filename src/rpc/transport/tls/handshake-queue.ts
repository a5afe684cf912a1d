/**
 * Handshakes that begin in one turn of the event loop: each takes half a millisecond of it, and costs who asks for it nothing. Thousands at
 * once would keep the manager from its followers for seconds.
 */
const MOST_PER_TURN = 4;

/** Has handshakes wait for each other, one address after the other: who asks for many waits for himself. */
export class HandshakeTurns {
  readonly #waiting = new Map<string, (() => boolean)[]>();
  #isDue = false;

  /** Calls `begin` when it is its turn. Where that gives false, for who asked has gone, the next has it. */
  wait(address: string, begin: () => boolean): void {
    const before = this.#waiting.get(address);
    if (before === undefined) this.#waiting.set(address, [begin]);
    else before.push(begin);
    if (!this.#isDue) this.#takeLater();
  }

  #takeLater(): void {
    this.#isDue = true;
    setImmediate(() => {
      this.#isDue = false;
      for (let taken = 0; taken < MOST_PER_TURN && this.#waiting.size > 0; ) if (this.#takeOne()) taken++;
      if (this.#waiting.size > 0) this.#takeLater();
    });
  }

  #takeOne(): boolean {
    const [first] = this.#waiting;
    if (first === undefined) return false;
    const [address, begins] = first;
    const begin = begins.shift();
    this.#waiting.delete(address);
    // Behind all other addresses.
    if (begins.length > 0) this.#waiting.set(address, begins);
    return begin?.() === true;
  }
}
