import type {
  ContainerCreate,
  ContainerEvent,
  ContainerLogBatch,
  ContainerLogOptions,
  CreateOptions,
  Engine,
  PullOptions,
} from '../../../src/engine/index.ts';
import type { ContainerId } from '../../../src/model/index.ts';
import type { Process } from '../virtual/index.ts';
import type { Gate } from './gate.ts';

/** Controls whether a host's engine events are dropped. Set by the `engineDropsEvents` fault. */
export interface EventFilter {
  isDropping: boolean;
  readonly onDropped: () => void;
}

interface EngineFaults {
  readonly eventFilter: EventFilter;
  readonly startGate: Gate;
}

/**
 * One process's connection to the host's engine. A request takes effect even if the process dies in the meantime, but
 * only a live process receives the response.
 */
export class EngineLink implements Engine {
  readonly kind: Engine['kind'];
  readonly startParallelism: number;
  readonly #engine: Engine;
  readonly #process: Process;
  readonly #eventFilter: EventFilter;
  readonly #startGate: Gate;
  readonly #onStopping: (id: ContainerId) => void;

  constructor(
    engine: Engine,
    process: Process,
    { eventFilter, startGate }: EngineFaults,
    onStopping: (id: ContainerId) => void,
  ) {
    this.#startGate = startGate;
    this.kind = engine.kind;
    this.startParallelism = engine.startParallelism;
    this.#engine = engine;
    this.#process = process;
    this.#eventFilter = eventFilter;
    this.#onStopping = onStopping;
  }

  describe(signal: AbortSignal) {
    return this.#process.receive(this.#engine.describe(signal));
  }

  findImage(reference: string, signal: AbortSignal) {
    return this.#process.receive(this.#engine.findImage(reference, signal));
  }

  findVolume(name: string, signal: AbortSignal) {
    return this.#process.receive(this.#engine.findVolume(name, signal));
  }

  pullImage(reference: string, options: PullOptions) {
    return this.#process.receive(this.#engine.pullImage(reference, options));
  }

  createContainer(name: string, create: ContainerCreate, options: CreateOptions) {
    return this.#process.receive(this.#engine.createContainer(name, create, options));
  }

  startContainer(id: ContainerId, signal: AbortSignal) {
    const start = () => this.#process.receive(this.#engine.startContainer(id, signal));
    if (!this.#startGate.isClosed) return start();
    return this.#process.receive(this.#startGate.opened()).then(() => {
      signal.throwIfAborted();
      return start();
    });
  }

  stopContainer(id: ContainerId, graceMs: number, signal: AbortSignal) {
    this.#onStopping(id);
    return this.#process.receive(this.#engine.stopContainer(id, graceMs, signal));
  }

  removeContainer(id: ContainerId, signal: AbortSignal) {
    return this.#process.receive(this.#engine.removeContainer(id, signal));
  }

  inspectContainer(idOrName: string, signal: AbortSignal) {
    return this.#process.receive(this.#engine.inspectContainer(idOrName, signal));
  }

  listContainers(label: string | undefined, signal: AbortSignal) {
    return this.#process.receive(this.#engine.listContainers(label, signal));
  }

  async *watch(signal: AbortSignal): AsyncGenerator<'listening' | ContainerEvent> {
    const events = this.#engine.watch(signal)[Symbol.asyncIterator]();
    for (;;) {
      const next = await this.#process.receive(events.next());
      if (next.done === true) return;
      if (this.#eventFilter.isDropping && next.value !== 'listening') this.#eventFilter.onDropped();
      else yield next.value;
    }
  }

  logs(id: ContainerId, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogBatch> {
    return this.#engine.logs(id, options, signal);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}
