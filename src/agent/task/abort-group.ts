/**
 * Ends works of which thousands may be under way, each by a signal of its own: adding a listener to a signal walks all that it has
 * (10,000 releases on one signal took 7 s of the event loop, bench `agent`).
 */
export class StopGroup {
  readonly #underWay = new Set<AbortController>();
  #end: { readonly reason: Error } | undefined;

  get isStopped(): boolean {
    return this.#end !== undefined;
  }

  /** Runs `work` with a signal that aborts when the group is stopped; at once when it was. */
  async run<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const own = new AbortController();
    if (this.#end !== undefined) own.abort(this.#end.reason);
    this.#underWay.add(own);
    try {
      return await work(own.signal);
    } finally {
      this.#underWay.delete(own);
    }
  }

  stop(reason: Error): void {
    if (this.#end !== undefined) return;
    this.#end = { reason };
    for (const one of this.#underWay) one.abort(reason);
  }
}
