/** What a run must not ask: the answer would differ from one run of a seed to the next. */
const forbidden = 'a simulated run asked the real world for';

type Restore = () => void;

/**
 * Makes real time and chance throw, between `enter` and `leave`. Only the steps of a run lie between them, so that whoever shares the
 * thread (the test runner, a progress bar) keeps its clock.
 */
export class Guard {
  /** What was asked for, also when the asker caught the error. */
  readonly caught: string[] = [];
  readonly #patches: readonly { readonly enter: () => Restore }[];
  #restore: Restore[] = [];

  constructor() {
    this.#patches = [
      { enter: () => replaceDate(this.#thrower('Date.now'), this.#thrower('new Date()')) },
      this.#patch(Math, 'random'),
      this.#patch(performance, 'now'),
      this.#patch(globalThis, 'setTimeout'),
      this.#patch(globalThis, 'setInterval'),
      this.#patch(globalThis, 'setImmediate'),
      this.#patch(AbortSignal, 'timeout'),
      this.#patch(crypto, 'getRandomValues'),
      this.#patch(crypto, 'randomUUID'),
    ];
  }

  enter(): void {
    this.#restore = this.#patches.map(({ enter }) => enter());
  }

  leave(): void {
    for (const restore of this.#restore.splice(0)) restore();
  }

  #patch<T extends object>(owner: T, name: keyof T & string): { readonly enter: () => Restore } {
    const thrower = this.#thrower(name);
    const own = Object.getOwnPropertyDescriptor(owner, name);
    return {
      enter: () => {
        Object.defineProperty(owner, name, { value: thrower, configurable: true, writable: true });
        return () => {
          if (own === undefined) Reflect.deleteProperty(owner, name);
          else Object.defineProperty(owner, name, own);
        };
      },
    };
  }

  #thrower(what: string): () => never {
    return () => {
      this.caught.push(what);
      throw new Error(`${forbidden} ${what}`);
    };
  }
}

/** `new Date(instant)` and `Date.parse` stay: they ask for nothing. */
function replaceDate(now: () => never, bare: () => never): Restore {
  const RealDate = globalThis.Date;
  const Guarded = function guardedDate(...given: [] | [number | string]): Date {
    return given.length === 0 ? bare() : new RealDate(...given);
  };
  Guarded.prototype = RealDate.prototype;
  Guarded.parse = RealDate.parse;
  Guarded.UTC = RealDate.UTC;
  Guarded.now = now;
  // Has all that a Date has but its call signatures, which nobody uses without `new`.
  globalThis.Date = Guarded as unknown as DateConstructor;
  return () => {
    globalThis.Date = RealDate;
  };
}
