interface Request<Result> {
  readonly key: string;
  result?: Result;
}

export interface SharedRun<Result> extends Disposable {
  /** Returns the result of a run that has started since the request, or else does the work. */
  run(work: () => Promise<Result>): Promise<Result>;
}

/** Lets the requests that wait for one lock share a result. Each gets only the result of work that started after it arrived. */
export class SharedRuns<Result extends object> {
  readonly #waiting = new Set<Request<Result>>();

  /** Call this before waiting for the lock, and `run` while holding it. */
  request(key: string): SharedRun<Result> {
    const request: Request<Result> = { key };
    this.#waiting.add(request);
    return {
      run: async (work) => request.result ?? (await this.#runFor(key, work)),
      [Symbol.dispose]: () => void this.#waiting.delete(request),
    };
  }

  async #runFor(key: string, work: () => Promise<Result>): Promise<Result> {
    const served = [...this.#waiting].filter((request) => request.key === key);
    const result = await work();
    for (const request of served) request.result ??= result;
    return result;
  }
}
