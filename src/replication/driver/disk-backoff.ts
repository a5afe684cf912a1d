import type { Cancel, Clock } from '../../base/index.ts';

/** Until a full disk is asked again, ms. */
const FULL_REST_MS = 1_000;

/** Waits between two tries to write to a full disk, until the member ends. */
export class Rest {
  readonly #clock: Clock;
  #wake: () => void = () => undefined;
  isOver = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async take(): Promise<void> {
    if (this.isOver) return;
    let cancel: Cancel = () => undefined;
    await new Promise<void>((resolve) => {
      cancel = this.#clock.after(FULL_REST_MS, resolve);
      this.#wake = resolve;
    });
    cancel();
  }

  /** Nobody rests any more. */
  end(): void {
    this.isOver = true;
    this.#wake();
  }
}
