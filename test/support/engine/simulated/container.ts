import type { Cancel, Clock } from '../../../../src/base/index.ts';
import type {
  ContainerCreate,
  ContainerEvent,
  ContainerInspect,
  ContainerLogRecord,
  ContainerState,
} from '../../../../src/engine/interface/container.ts';
import type { ContainerId } from '../../../../src/model/index.ts';

/** Scripts the behavior of a simulated container. Times are in milliseconds after its start. */
export interface ContainerBehavior {
  readonly createError?: string;
  readonly startError?: string;
  readonly exitAfterMs?: number;
  /** The exit code used at `exitAfterMs`. Defaults to 0. */
  readonly exitCode?: number;
  /** Keeps running until SIGKILL. */
  readonly ignoresStopSignal?: boolean;
  /** The delay between the stop signal and the exit, in milliseconds. Defaults to 10. */
  readonly stopMs?: number;
  /** The exit code after the stop signal. Defaults to 143, like a process without a SIGTERM handler. */
  readonly stopExitCode?: number;
  readonly healthyAfterMs?: number;
  readonly unhealthyAfterMs?: number;
  /** Makes the container look like a database, which exposes a port and has a volume. */
  readonly isDatabase?: boolean;
  /** Further fields for `inspect`. */
  readonly inspected?: { readonly Mounts: ContainerInspect['Mounts']; readonly Config: object };
  /** Lines that the container writes to stdout when it starts. */
  readonly output?: readonly string[];
}

/** Go's zero `time.Time`, which Docker reports for timestamps that are not set. */
const ZERO_TIME = '0001-01-01T00:00:00Z';
const SIGKILL_EXIT_CODE = 137;
const DEFAULT_STOP_MS = 10;
const DEFAULT_STOP_EXIT_CODE = 143;

type Emit = (kind: ContainerEvent['kind'], container: SimulatedContainer) => void;

/** A simulated container. Clock timers and engine calls change the state that `inspect` reports. */
export class SimulatedContainer {
  readonly id: ContainerId;
  readonly name: string;
  readonly create: ContainerCreate;
  readonly behavior: ContainerBehavior;
  readonly log: ContainerLogRecord[] = [];
  readonly #clock: Clock;
  readonly #emit: Emit;
  readonly #createdAt: string;
  #state: ContainerState;
  #timers: Cancel[] = [];
  #exitListeners: (() => void)[] = [];

  constructor(
    identity: { readonly id: ContainerId; readonly name: string; readonly create: ContainerCreate },
    behavior: ContainerBehavior,
    clock: Clock,
    emit: Emit,
  ) {
    this.id = identity.id;
    this.name = identity.name;
    this.create = identity.create;
    this.behavior = behavior;
    this.#clock = clock;
    this.#emit = emit;
    this.#createdAt = this.#timestamp();
    this.#state = {
      Status: 'created',
      Running: false,
      Paused: false,
      OOMKilled: false,
      Dead: false,
      Pid: 0,
      ExitCode: 0,
      Error: '',
      StartedAt: ZERO_TIME,
      FinishedAt: ZERO_TIME,
    };
  }

  get isRunning(): boolean {
    return this.#state.Running;
  }

  inspect(): ContainerInspect {
    return {
      Id: this.id,
      Name: `/${this.name}`,
      Created: this.#createdAt,
      Image: this.create.Image,
      State: this.#state,
      Config: {
        Labels: this.create.Labels ?? {},
        Image: this.create.Image,
        Tty: this.create.Tty ?? false,
        ...(this.create.Healthcheck === undefined ? {} : { Healthcheck: this.create.Healthcheck }),
        ...(this.behavior.isDatabase && { ExposedPorts: { '5432/tcp': {} } }),
        ...this.behavior.inspected?.Config,
      },
      ...(this.behavior.inspected?.Mounts && { Mounts: this.behavior.inspected.Mounts }),
      ...(this.behavior.isDatabase && { Mounts: [{ Type: 'volume', RW: true }] }),
    };
  }

  start(pid: number): void {
    if (this.#state.Running) return;
    const { behavior } = this;
    const hasHealth = this.#hasHealthCheck();
    this.#state = {
      ...this.#state,
      Status: 'running',
      Running: true,
      Pid: pid,
      ExitCode: 0,
      Error: '',
      StartedAt: this.#timestamp(),
      FinishedAt: ZERO_TIME,
      ...(hasHealth ? { Health: { Status: 'starting' } as const } : {}),
    };
    for (const line of behavior.output ?? [])
      this.log.push({ stream: 'stdout', at: this.#timestamp(), bytes: new TextEncoder().encode(`${line}\n`) });
    this.#emit('started', this);
    this.#schedule(behavior.exitAfterMs, () => this.exit(behavior.exitCode ?? 0));
    if (!hasHealth) return;
    this.#schedule(behavior.healthyAfterMs, () => this.setHealth('healthy'));
    this.#schedule(behavior.unhealthyAfterMs, () => this.setHealth('unhealthy'));
  }

  /** Returns whether the container has a health check that is not disabled with `NONE`. */
  #hasHealthCheck(): boolean {
    const { healthyAfterMs, unhealthyAfterMs } = this.behavior;
    if (this.create.Healthcheck?.Test?.[0] === 'NONE') return false;
    return healthyAfterMs !== undefined || unhealthyAfterMs !== undefined;
  }

  /**
   * Sends the stop signal, then SIGKILL after the grace period. Calls `onExit` when the container exits, or immediately
   * if it is not running.
   */
  stop(graceMs: number, onExit: () => void): void {
    if (!this.#state.Running) {
      onExit();
      return;
    }
    this.#exitListeners.push(onExit);
    this.#emit('signaled', this);
    const { ignoresStopSignal, stopMs = DEFAULT_STOP_MS, stopExitCode = DEFAULT_STOP_EXIT_CODE } = this.behavior;
    if (ignoresStopSignal !== true && stopMs <= graceMs) this.#schedule(stopMs, () => this.exit(stopExitCode));
    else this.#schedule(graceMs, () => this.exit(SIGKILL_EXIT_CODE));
  }

  exit(exitCode: number, details: { readonly oomKilled?: boolean; readonly error?: string } = {}): void {
    if (!this.#state.Running) return;
    for (const cancel of this.#timers.splice(0)) cancel();
    this.#state = {
      ...this.#state,
      Status: 'exited',
      Running: false,
      Pid: 0,
      ExitCode: exitCode,
      OOMKilled: details.oomKilled ?? false,
      Error: details.error ?? '',
      FinishedAt: this.#timestamp(),
    };
    this.#emit('died', this);
    for (const listener of this.#exitListeners.splice(0)) listener();
  }

  /** Has no effect if the container has no health check or is not running. */
  setHealth(status: 'starting' | 'healthy' | 'unhealthy'): void {
    if (!this.#state.Running || this.#state.Health === undefined) return;
    this.#state = { ...this.#state, Health: { Status: status } };
    this.#emit('healthChanged', this);
  }

  #schedule(delayMs: number | undefined, callback: () => void): void {
    if (delayMs !== undefined) this.#timers.push(this.#clock.after(delayMs, callback));
  }

  #timestamp(): string {
    return new Date(this.#clock.now()).toISOString();
  }
}
