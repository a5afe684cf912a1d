/** Error prefix for calls whose result would differ between two runs of the same seed. */
const VIOLATION_PREFIX = 'simulation called the nondeterministic API';

type Restore = () => void;

/**
 * Makes real clocks, timers and random sources throw between `enable` and `disable`. Only simulation steps run in that
 * window, so other code on the thread (the test runner, a progress bar) can still use them.
 */
export class DeterminismGuard {
  /** Names of the forbidden APIs that were called, even if the caller caught the error. */
  readonly violations: string[] = [];
  readonly #patches: readonly { readonly enable: () => Restore }[];
  #restore: Restore[] = [];

  constructor() {
    this.#patches = [
      { enable: () => replaceDate(this.#thrower('Date.now'), this.#thrower('new Date()')) },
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

  enable(): void {
    this.#restore = this.#patches.map(({ enable }) => enable());
  }

  disable(): void {
    for (const restore of this.#restore.splice(0)) restore();
  }

  #patch<T extends object>(owner: T, name: keyof T & string): { readonly enable: () => Restore } {
    const thrower = this.#thrower(name);
    const descriptor = Object.getOwnPropertyDescriptor(owner, name);
    return {
      enable: () => {
        Object.defineProperty(owner, name, { value: thrower, configurable: true, writable: true });
        return () => {
          if (descriptor === undefined) Reflect.deleteProperty(owner, name);
          else Object.defineProperty(owner, name, descriptor);
        };
      },
    };
  }

  #thrower(api: string): () => never {
    return () => {
      this.violations.push(api);
      throw new Error(`${VIOLATION_PREFIX} ${api}`);
    };
  }
}

/** `new Date(instant)` and `Date.parse` remain available because they are deterministic. */
function replaceDate(now: () => never, constructWithoutArgs: () => never): Restore {
  const RealDate = globalThis.Date;
  const Guarded = function guardedDate(...args: [] | [number | string]): Date {
    if (args.length > 0) return new RealDate(...(args as [number | string]));
    // croner reads the clock for options that Ruche does not use. A constant shows that no result depends on it.
    const caller = new Error().stack?.split('\n')[2] ?? '';
    return caller.includes('/croner/') ? new RealDate(0) : constructWithoutArgs();
  };
  Guarded.prototype = RealDate.prototype;
  Guarded.parse = RealDate.parse;
  Guarded.UTC = RealDate.UTC;
  Guarded.now = now;
  // The cast is safe: only the call signatures are missing, and no code calls `Date` without `new`.
  globalThis.Date = Guarded as unknown as DateConstructor;
  return () => {
    globalThis.Date = RealDate;
  };
}
