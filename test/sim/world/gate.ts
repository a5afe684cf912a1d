/** Holds up some work of a host, such as its container starts or its writes, while a fault lasts. */
export class Gate {
  #faults = 0;
  #waiting: Array<() => void> = [];

  get isClosed(): boolean {
    return this.#faults > 0;
  }

  /** Begins a fault, and returns the function that ends it. */
  close(): () => void {
    this.#faults++;
    return () => {
      this.#faults--;
      if (!this.isClosed) for (const resume of this.#waiting.splice(0)) resume();
    };
  }

  /** Resolves when all faults have ended. */
  opened(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }
}
