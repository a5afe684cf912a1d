import type { Container } from '../containers/container.ts';

/** The run of a container that a client is attached to: the current run, or the next one if there is none. */
export class AttachedRun {
  readonly #container: Container;
  readonly #release: () => void;
  #hasStarted: boolean;
  #hasStopped = false;

  constructor(container: Container) {
    this.#container = container;
    this.#hasStarted = this.#isActive;
    this.#release = container.watch(() => {
      this.#hasStarted ||= this.#isActive;
      // A slow client may look only after a restart has begun the next run.
      this.#hasStopped ||= this.#hasStarted && !this.#isActive;
    });
  }

  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  /** Also true if the run failed to start, or if the container was removed before it started. */
  get hasEnded(): boolean {
    return this.#container.isRemoved || this.#hasStopped;
  }

  release(): void {
    this.#release();
  }

  get #isActive(): boolean {
    const { kind } = this.#container.record.state;
    return kind === 'starting' || kind === 'running';
  }
}
