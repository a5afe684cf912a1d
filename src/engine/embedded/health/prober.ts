import { type Cancel, messageOf, wallTime } from '../../../base/index.ts';
import {
  commandFailure,
  formatDuration,
  isServerWithData,
  msToNanos,
  parseInstant,
  timestamp,
} from '../../../model/index.ts';
import { reachablePorts, readListeners } from '../../../os/index.ts';
import type { Container } from '../containers/container.ts';
import { mountPoints } from '../containers/inspect.ts';
import type { EngineContext } from '../context.ts';
import type { ExecTable } from '../exec/exec-table.ts';
import {
  applyProbeResult,
  type Health,
  type HealthPlan,
  hasEarlyChecks,
  healthPlan,
  initialHealth,
  nextDelay,
  type ProbeResult,
} from './health.ts';
import { saveHealth } from './saved-health.ts';

/** Runs the health check of one running container periodically, one probe at a time. */
class HealthProber {
  readonly #context: EngineContext;
  readonly #execs: ExecTable;
  readonly #container: Container;
  readonly #plan: HealthPlan;
  readonly #startedAtMs: number;
  /** The age of the container at the end of its latest check. */
  #checkedAtAgeMs = 0;
  #cancel: Cancel = () => undefined;
  #hasStopped = false;

  constructor(context: EngineContext, execs: ExecTable, container: Container, plan: HealthPlan, startedAt: string) {
    this.#context = context;
    this.#execs = execs;
    this.#container = container;
    this.#plan = plan;
    // The start period is measured in monotonic time, so that setting the clock neither ends nor extends it.
    const ageMs = Math.max(0, wallTime(context.clock) - (parseInstant(startedAt) ?? 0));
    this.#startedAtMs = context.clock.now() - ageMs;
    this.#scheduleNext();
  }

  stop(): void {
    this.#hasStopped = true;
    this.#cancel();
  }

  #ageMs(): number {
    return this.#context.clock.now() - this.#startedAtMs;
  }

  #scheduleNext(): void {
    const delay = nextDelay(this.#container.health ?? initialHealth, this.#plan, this.#ageMs());
    this.#cancel = this.#context.clock.after(delay, () => {
      this.#check().catch((cause: unknown) =>
        this.#context.log.warn({ container: this.#container.record.id, cause }, 'failed to run health check'),
      );
    });
  }

  async #check(): Promise<void> {
    // A paused container cannot respond, but that does not make it unhealthy.
    if (this.#container.isPaused) return this.#scheduleNext();
    const isPremature = await this.#isPremature();
    if (this.#hasStopped) return;
    if (isPremature) return this.#scheduleNext();
    const isStartPeriod = this.#ageMs() < this.#plan.startPeriodMs;
    const result = await this.#probe();
    this.#checkedAtAgeMs = this.#ageMs();
    if (this.#hasStopped || !this.#container.isRunning) return;
    const before = this.#container.health ?? initialHealth;
    const after = applyProbeResult(before, result, this.#plan, isStartPeriod);
    // A healthy container causes no disk writes. After a daemon restart, its log shows older results until it refills.
    if (after.Status !== before.Status || after.FailingStreak !== before.FailingStreak) await this.#save(after);
    if (this.#hasStopped) return;
    this.#container.health = after;
    if (after.Status !== before.Status)
      this.#context.events.emit(this.#container.record, `health_status: ${after.Status}`);
    this.#scheduleNext();
  }

  /** Reports whether an early check must be skipped, because the container may still be initializing its data. */
  async #isPremature(): Promise<boolean> {
    const { health = initialHealth, record } = this.#container;
    const isDue = this.#ageMs() >= this.#checkedAtAgeMs + this.#plan.intervalMs;
    if (isDue || !hasEarlyChecks(health, this.#plan)) return false;
    const ports = Object.keys({ ...record.image.config.ExposedPorts, ...record.create.ExposedPorts });
    if (!isServerWithData({ ports, mounts: mountPoints(record) })) return false;
    const namespace = record.networkNamespace ?? record.sandbox?.path;
    // If the sockets cannot be listed, the container is checked at the regular interval.
    const listeners = namespace === undefined ? [] : await readListeners(namespace).catch(() => []);
    return reachablePorts(listeners).length === 0;
  }

  async #save(health: Health): Promise<void> {
    try {
      await saveHealth(this.#container, health);
    } catch (cause) {
      // The failure is expected if the container was removed in the meantime.
      if (!this.#hasStopped)
        this.#context.log.warn({ container: this.#container.record.id, cause }, 'failed to save container health');
    }
  }

  async #probe(): Promise<ProbeResult> {
    const { clock } = this.#context;
    const Start = timestamp(wallTime(clock));
    const toResult = (ExitCode: number, Output: string): ProbeResult => ({
      Start,
      End: timestamp(wallTime(clock)),
      ExitCode,
      Output,
    });
    try {
      const { command, timeoutMs } = this.#plan;
      const { exitCode, output, hasTimedOut } = await this.#execs.runCheck(this.#container, command, timeoutMs);
      return hasTimedOut ? toResult(-1, timeoutMessage(this.#plan, output)) : toResult(exitCode, output);
    } catch (cause) {
      return toResult(-1, messageOf(cause));
    }
  }
}

/** Returns Docker's timeout message, followed by the check's output so far. */
function timeoutMessage({ timeoutMs }: HealthPlan, output: string): string {
  return commandFailure('health-timeout', [formatDuration(msToNanos(timeoutMs))], output);
}

/** Manages the probers of all running containers that have a health check. */
export class HealthMonitor {
  readonly #context: EngineContext;
  readonly #execs: ExecTable;
  readonly #probers = new Map<string, HealthProber>();

  constructor(context: EngineContext, execs: ExecTable) {
    this.#context = context;
    this.#execs = execs;
  }

  /** Resumes probing running containers from their saved health, and then follows container events. */
  open(): void {
    for (const container of this.#context.containers.all())
      this.#startProber(container, container.health ?? initialHealth);
    this.#context.events.subscribe(({ Action, id }) => {
      const container = this.#context.containers.get(id);
      if (Action === 'start' && container !== undefined) this.#startProber(container, initialHealth);
      if (Action === 'die' || Action === 'destroy') this.#stopProber(id);
    });
  }

  close(): void {
    for (const id of [...this.#probers.keys()]) this.#stopProber(id);
  }

  #startProber(container: Container, health: Health): void {
    const { record } = container;
    const plan = healthPlan(record.create, record.image.config);
    if (plan === undefined || record.state.kind !== 'running') return;
    this.#stopProber(record.id);
    container.health = health;
    this.#probers.set(record.id, new HealthProber(this.#context, this.#execs, container, plan, record.state.startedAt));
  }

  #stopProber(id: string): void {
    this.#probers.get(id)?.stop();
    this.#probers.delete(id);
  }
}
