import type { Container } from '../containers/container.ts';

/** The run of a container that a client is attached to: the current run, or the next one if there is none. */
export class AttachedRun {
  readonly #container: Container;
  readonly #release: () => void;
  #hasStarted: boolean;

  constructor(container: Container) {
    this.#container = container;
    this.#hasStarted = this.#isActive;
    this.#release = container.watch(() => {
      this.#hasStarted ||= this.#isActive;
    });
  }

  /** Also true if the run failed to start, or if the container was removed before it started. */
  get hasEnded(): boolean {
    return this.#container.isRemoved || (this.#hasStarted && !this.#isActive);
  }

  release(): void {
    this.#release();
  }

  get #isActive(): boolean {
    const { kind } = this.#container.record.state;
    return kind === 'starting' || kind === 'running';
  }
}
