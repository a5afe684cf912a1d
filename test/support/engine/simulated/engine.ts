import type { Clock } from '../../../../src/base/index.ts';
import { engineError } from '../../../../src/engine/errors.ts';
import type { ImageArchives } from '../../../../src/engine/interface/archives.ts';
import type {
  ContainerCreate,
  ContainerEvent,
  ContainerInspect,
  ContainerLogBatch,
  ContainerLogOptions,
} from '../../../../src/engine/interface/container.ts';
import type {
  CreateOptions,
  Engine,
  EngineImage,
  EngineVolume,
  PullOptions,
} from '../../../../src/engine/interface/engine.ts';
import type { TaggedImage } from '../../../../src/engine/interface/image-lookup.ts';
import { computeDigest } from '../../../../src/images/digest.ts';
import type { ContainerId, NodeDescription } from '../../../../src/model/index.ts';
import { type ContainerBehavior, SimulatedContainer } from './container.ts';
import { simulatedError } from './errors.ts';
import { EventQueue } from './watch.ts';

export type EngineOperation =
  'describe' | 'find' | 'pull' | 'create' | 'start' | 'stop' | 'remove' | 'inspect' | 'list';

/** The simulated duration of each operation, in milliseconds. */
export type OperationDurations = Readonly<Record<EngineOperation, number>>;

export interface EngineCall {
  readonly operation: EngineOperation;
  /** The image reference, container name or ID, or label filter of the call. */
  readonly target: string;
  readonly at: number;
}

export interface SimulatedEngineOptions {
  readonly clock: Clock;
  readonly times?: Partial<OperationDurations>;
  readonly startParallelism?: number;
  readonly description?: NodeDescription;
  /** Returns the behavior of the container that a create call produces. */
  readonly behaviorFor?: (create: ContainerCreate, name: string) => ContainerBehavior;
  /** Called synchronously for every container event, even if watchers do not receive it. */
  readonly onEvent?: (event: ContainerEvent) => void;
}

const DEFAULT_DURATIONS: OperationDurations = {
  describe: 1,
  find: 1,
  pull: 50,
  create: 10,
  start: 10,
  stop: 1,
  remove: 5,
  inspect: 1,
  list: 1,
};

const DEFAULT_DESCRIPTION: NodeDescription = {
  Hostname: 'simulated',
  Platform: { Architecture: 'x86_64', OS: 'linux' },
  Resources: { NanoCPUs: 4_000_000_000, MemoryBytes: 8_589_934_592 },
  Engine: { EngineVersion: '0.0.0' },
};

/** The exit code of containers that were running when the host went down. */
const REBOOT_EXIT_CODE = 255;

/** An in-memory `Engine` with additional methods for injecting faults. */
export class SimulatedEngine implements Engine, ImageArchives {
  readonly kind = 'simulated';
  /** The existing volumes. Tests add them, because simulated containers create none. */
  readonly volumes = new Map<string, EngineVolume>();
  readonly startParallelism: number;
  /** Every call that reached the engine, in order. */
  readonly calls: EngineCall[] = [];
  /** The state of the simulated registry. With `hangs`, pulls never complete. */
  registry: 'up' | 'down' | 'hangs' = 'up';
  readonly registryImages = new Set<string>();
  description: NodeDescription;
  readonly #clock: Clock;
  readonly #times: OperationDurations;
  readonly #behaviorFor: (create: ContainerCreate, name: string) => ContainerBehavior;
  readonly #onEvent: ((event: ContainerEvent) => void) | undefined;
  readonly #images = new Map<string, EngineImage>();
  readonly #containers = new Map<string, SimulatedContainer>();
  readonly #byName = new Map<string, SimulatedContainer>();
  readonly #watchers = new Set<EventQueue>();
  readonly #failures = new Map<EngineOperation, Error[]>();
  #availability: 'up' | 'down' | 'hangs' = 'up';
  #count = 0;

  constructor(options: SimulatedEngineOptions) {
    this.#clock = options.clock;
    this.#times = { ...DEFAULT_DURATIONS, ...options.times };
    this.startParallelism = options.startParallelism ?? 4;
    this.#behaviorFor = options.behaviorFor ?? (() => ({}));
    this.#onEvent = options.onEvent;
    this.description = options.description ?? DEFAULT_DESCRIPTION;
  }

  /**
   * Adds a local image. Only an image with `fromRegistry` has a repo digest, because built and loaded images have none.
   */
  addImage(reference: string, { fromRegistry }: { readonly fromRegistry: boolean } = { fromRegistry: false }): void {
    const digest = reference.startsWith('sha256:') ? reference : computeDigest(Buffer.from(reference));
    this.#images.set(reference, { id: digest, repoDigests: fromRegistry ? [`${reference}@${digest}`] : [] });
  }

  /**
   * With `down`, all calls and watches fail. With `hangs`, calls never complete. Containers keep running in both cases.
   */
  setAvailability(availability: 'up' | 'down' | 'hangs'): void {
    this.#availability = availability;
    if (availability !== 'down') return;
    for (const watcher of this.#watchers) watcher.fail();
    this.#watchers.clear();
  }

  /** Makes the next call of this operation fail with this error. */
  failNext(operation: EngineOperation, error: Error): void {
    const queued = this.#failures.get(operation) ?? [];
    queued.push(error);
    this.#failures.set(operation, queued);
  }

  /** Discards the failures that `failNext` has queued. */
  clearFailures(): void {
    this.#failures.clear();
  }

  /** Simulates a host reboot, which stops all containers. */
  reboot(): void {
    this.setAvailability('down');
    for (const container of this.#containers.values()) container.exit(REBOOT_EXIT_CODE);
    this.setAvailability('up');
  }

  container(idOrName: string): SimulatedContainer | undefined {
    return this.#containers.get(idOrName) ?? this.#byName.get(idOrName);
  }

  containers(): readonly SimulatedContainer[] {
    return [...this.#containers.values()];
  }

  describe(signal: AbortSignal): Promise<NodeDescription> {
    return this.#call('describe', '', signal, () => this.description);
  }

  findImage(reference: string, signal: AbortSignal): Promise<EngineImage | undefined> {
    return this.#call('find', reference, signal, () => this.#findImage(reference));
  }

  async describeTag(reference: string): Promise<TaggedImage | undefined> {
    const image = this.#images.get(reference);
    return image && { ...image, architecture: '', taggedAt: 0 };
  }

  async registryDigest(reference: string): Promise<string> {
    throw simulatedError('simulated-error', { text: `the simulated registry has no digest for ${reference}` });
  }

  #findImage(reference: string): EngineImage | undefined {
    return this.#images.get(reference) ?? [...this.#images.values()].find(({ id }) => id === reference);
  }

  findVolume(name: string, signal: AbortSignal): Promise<EngineVolume | undefined> {
    return this.#call('find', name, signal, () => this.volumes.get(name));
  }

  async pullImage(reference: string, options: PullOptions): Promise<EngineImage> {
    if (this.registry === 'hangs') await this.#rejectOnAbort(options.signal);
    return this.#call('pull', reference, options.signal, () => {
      if (this.registry === 'down') throw simulatedError('simulated-outage');
      if (!this.registryImages.has(reference.replace(/@.*/, '')))
        throw simulatedError('simulated-error', { text: `manifest for ${reference} not found: manifest unknown` });
      options.onProgress?.({ status: `Pulling from ${reference}` });
      this.addImage(reference, { fromRegistry: true });
      return this.#requireImage(reference);
    });
  }

  /** A simulated archive contains only the image reference. */
  async *saveImage(reference: string): AsyncGenerator<Uint8Array> {
    this.#requireImage(reference);
    yield Buffer.from(reference);
  }

  async loadImages(archive: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const name of archive) this.addImage(Buffer.from(name).toString());
  }

  createContainer(name: string, create: ContainerCreate, options: CreateOptions): Promise<ContainerId> {
    return this.#call('create', name, options.signal, () => {
      if (this.container(name) !== undefined) throw engineError('container-name-taken', { name });
      this.#requireImage(options.imageId ?? create.Image);
      const behavior = this.#behaviorFor(create, name);
      if (behavior.createError !== undefined) throw simulatedError('simulated-error', { text: behavior.createError });
      const id = (++this.#count).toString(16).padStart(64, '0') as ContainerId;
      const container = new SimulatedContainer({ id, name, create }, behavior, this.#clock, this.#emit);
      this.#containers.set(id, container);
      this.#byName.set(name, container);
      this.#emit('created', container);
      return id;
    });
  }

  startContainer(id: ContainerId, signal: AbortSignal): Promise<void> {
    return this.#call('start', id, signal, () => {
      const container = this.#requireContainer(id);
      const { startError } = container.behavior;
      if (startError !== undefined) throw simulatedError('simulated-error', { text: startError });
      container.start(1000 + ++this.#count);
    });
  }

  async stopContainer(id: ContainerId, graceMs: number, signal: AbortSignal): Promise<void> {
    const exited = await this.#call('stop', id, signal, () => {
      const container = this.#requireContainer(id);
      return new Promise<void>((resolve) => container.stop(graceMs, resolve));
    });
    return exited;
  }

  removeContainer(id: ContainerId, signal: AbortSignal): Promise<void> {
    return this.#call('remove', id, signal, () => {
      const container = this.#containers.get(id);
      if (container === undefined) return;
      container.exit(137);
      this.#containers.delete(id);
      this.#byName.delete(container.name);
      this.#emit('removed', container);
    });
  }

  inspectContainer(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    return this.#call('inspect', idOrName, signal, () => this.container(idOrName)?.inspect());
  }

  listContainers(label: string | undefined, signal: AbortSignal): Promise<readonly ContainerInspect[]> {
    const [key, value] = label?.split(/=(.*)/s) ?? [];
    return this.#call('list', label ?? '', signal, () =>
      this.containers()
        .map((container) => container.inspect())
        .filter(({ Config }) => {
          if (key === undefined) return true;
          const found = Config.Labels?.[key];
          return found !== undefined && (value === undefined || found === value);
        }),
    );
  }

  async *watch(signal: AbortSignal): AsyncGenerator<'listening' | ContainerEvent> {
    if (this.#availability === 'hangs') await this.#rejectOnAbort(signal);
    if (this.#availability === 'down') throw simulatedError('simulated-outage');
    const queue = new EventQueue();
    const end = () => queue.close();
    this.#watchers.add(queue);
    signal.addEventListener('abort', end);
    try {
      if (!signal.aborted) yield* queue;
    } finally {
      signal.removeEventListener('abort', end);
      this.#watchers.delete(queue);
    }
  }

  async *logs(id: ContainerId, options: ContainerLogOptions, signal: AbortSignal): AsyncGenerator<ContainerLogBatch> {
    const records = this.#requireContainer(id).log.filter((record) => options[record.stream]);
    const from = options.tail === undefined ? 0 : Math.max(0, records.length - options.tail);
    if (!signal.aborted && from < records.length) yield records.slice(from);
  }

  async close(): Promise<void> {
    for (const watcher of this.#watchers) watcher.close();
    this.#watchers.clear();
  }

  readonly #emit = (kind: ContainerEvent['kind'], container: SimulatedContainer): void => {
    const event = { kind, id: container.id, labels: container.create.Labels ?? {}, at: this.#timestamp() };
    this.#onEvent?.(event);
    if (this.#availability === 'up') for (const watcher of this.#watchers) watcher.push(event);
  };

  #requireContainer(id: ContainerId): SimulatedContainer {
    const container = this.#containers.get(id);
    if (container === undefined) throw simulatedError('simulated-error', { text: `No such container: ${id}` });
    return container;
  }

  #requireImage(reference: string): EngineImage {
    const image = this.#findImage(reference);
    if (image === undefined) throw simulatedError('simulated-error', { text: `No such image: ${reference}` });
    return image;
  }

  /** Waits for the operation's duration and then applies its effect, even if the caller has aborted in the meantime. */
  async #call<T>(
    operation: EngineOperation,
    target: string,
    signal: AbortSignal,
    effect: () => T | Promise<T>,
  ): Promise<T> {
    signal.throwIfAborted();
    if (this.#availability === 'down') throw simulatedError('simulated-outage');
    if (this.#availability === 'hangs') await this.#rejectOnAbort(signal);
    this.calls.push({ operation, target, at: this.#clock.now() });
    const failure = this.#failures.get(operation)?.shift();
    const work = new Promise<T>((resolve, reject) => {
      this.#clock.after(this.#times[operation], () => {
        if (this.#availability !== 'up') reject(simulatedError('simulated-outage'));
        else if (failure !== undefined) reject(failure);
        else Promise.resolve().then(effect).then(resolve, reject);
      });
    });
    return Promise.race([work, this.#rejectOnAbort(signal)]);
  }

  /** Returns a promise that rejects when the signal is aborted and never settles otherwise. */
  #rejectOnAbort(signal: AbortSignal): Promise<never> {
    return new Promise((_resolve, reject) => {
      if (signal.aborted) reject(signal.reason);
      else signal.addEventListener('abort', () => reject(signal.reason), { once: true });
    });
  }

  #timestamp(): string {
    return new Date(this.#clock.now()).toISOString();
  }
}
