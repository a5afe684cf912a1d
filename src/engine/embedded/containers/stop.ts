import { sleep } from '../../../base/index.ts';
import { parseSignal, sendSignal } from '../../../os/index.ts';
import type { WaitCondition } from '../../interface/local.ts';
import type { TaskLog } from '../../interface/task-logs.ts';
import { describeTaskLog } from '../../task-logs/describe.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import type { Container } from './container.ts';
import { toContainerInspect } from './inspect.ts';
import { isRestarting, restartPolicyName } from './restart-policy.ts';
import { runtimeOf } from './runtime-choice.ts';
import { cleanUpRun, startContainer } from './start.ts';

const SIGKILL = 9;

/** Sends a signal, specified by name or number. Throws if the container is not running. */
export async function killContainer(context: EngineContext, container: Container, signal: string): Promise<void> {
  const { id } = container.record;
  const signalNumber = parseSignal(signal === '' ? 'SIGKILL' : signal);
  if (isTerminating(container, signalNumber) && (await suspendRestarts(container))) return;
  if (!(await signalContainer(context, container, signalNumber))) throw embeddedError('container-not-running', { id });
}

function isTerminating({ record }: Container, signalNumber: number): boolean {
  return signalNumber === SIGKILL || signalNumber === parseSignal(record.stopSignal);
}

/** Waits for any start in flight and suspends the restart policy. Returns true if that canceled a pending restart. */
function suspendRestarts(container: Container): Promise<boolean> {
  return container.lock.run(async () => {
    const wasRestarting = isRestarting(container.record);
    const hasPolicy = restartPolicyName(container.record.create.HostConfig) !== 'no';
    if (wasRestarting || (hasPolicy && container.isRunning)) await container.amend({ isStopped: true });
    return wasRestarting;
  });
}

/** Sends a signal, or returns false if the container is not running. The lock orders the `kill` event before `die`. */
function signalContainer(context: EngineContext, container: Container, signalNumber: number): Promise<boolean> {
  return container.lock.run(async () => {
    if (!(await signalInit(context, container, signalNumber))) return false;
    container.wasKilled ||= signalNumber === SIGKILL;
    // A paused container must be thawed before it can exit.
    if (isTerminating(container, signalNumber) && container.isPaused) await unfreeze(context, container);
    context.events.emit(container.record, 'kill', { signal: String(signalNumber) });
    return true;
  });
}

/** Signals the init process directly, which is ten times faster than `runc kill`. Returns false if it has exited. */
async function signalInit(context: EngineContext, { record }: Container, signalNumber: number): Promise<boolean> {
  const { id, state } = record;
  if (state.kind !== 'running') return false;
  const { pid, startTicks } = state;
  if (startTicks === undefined) return await runtimeOf(context, record).kill(id, signalNumber);
  const wasDelivered = await sendSignal({ pid, startTicks }, signalNumber);
  if (wasDelivered && signalNumber === SIGKILL) await context.cgroups.thaw(id);
  return wasDelivered;
}

/** Waits up to `graceMs` for the container to exit, or forever if `graceMs` is negative. Returns true if it exited. */
async function exitsWithin(
  context: EngineContext,
  container: Container,
  graceMs: number,
  signal: AbortSignal,
): Promise<boolean> {
  const timeout = new AbortController();
  const cancel = graceMs < 0 ? undefined : context.clock.after(graceMs, () => timeout.abort());
  try {
    await container.waitUntil(() => !container.isRunning, AbortSignal.any([signal, timeout.signal]));
    return true;
  } catch (cause) {
    if (timeout.signal.aborted && !signal.aborted) return false;
    throw cause;
  } finally {
    cancel?.();
  }
}

/** Sends the stop signal to a running container, then SIGKILL after the grace period. Resolves when it has exited. */
export async function stopContainer(
  context: EngineContext,
  container: Container,
  graceMs: number,
  signal: AbortSignal,
): Promise<void> {
  if (await suspendRestarts(container)) context.events.emit(container.record, 'stop');
  if (!container.isRunning) return;
  const { record } = container;
  const signalNumber = parseSignal(record.stopSignal);
  await signalContainer(context, container, signalNumber);
  if (!(await exitsWithin(context, container, graceMs, signal))) {
    await signalContainer(context, container, SIGKILL);
    await container.waitUntil(() => !container.isRunning, signal);
  }
  context.events.emit(container.record, 'stop');
}

/** Stops and starts a container. An auto-remove container survives the stop, but is removed if the start fails. */
export async function restartContainer(
  context: EngineContext,
  container: Container,
  graceMs: number,
  signal: AbortSignal,
): Promise<void> {
  container.restartsInFlight++;
  try {
    await stopContainer(context, container, graceMs, signal);
    await startContainer(context, container, signal);
    context.events.emit(container.record, 'restart');
  } finally {
    container.restartsInFlight--;
    context.autoRemover.removeIfDue(context, container);
  }
}

/**
 * Kills and removes a container and its anonymous volumes. If another removal is in flight, this waits for it and takes
 * over if it fails or is aborted.
 */
export async function removeContainer(
  context: EngineContext,
  container: Container,
  signal: AbortSignal,
): Promise<void> {
  while (container.isBeingRemoved && !container.isRemoved)
    await container.waitUntil(() => container.isRemoved || !container.isBeingRemoved, signal);
  if (container.isRemoved) return;
  container.startRemoval();
  try {
    await container.lock.run(async () => undefined);
    if (container.isRunning) {
      await signalInit(context, container, SIGKILL);
      await container.waitUntil(() => !container.isRunning, signal);
    }
    await container.lock.run(() => discard(context, container));
  } catch (cause) {
    container.abortRemoval();
    throw cause;
  }
}

/** Removes a container that is not running. Every step is safe to repeat after a crash. */
export async function discard(context: EngineContext, container: Container): Promise<void> {
  const { id, name, state } = container.record;
  const hadRun = state.kind !== 'created' && state.kind !== 'exited';
  if (hadRun || container.needsCleanup) await cleanUpRun(context, container, state.kind === 'starting');
  const taskLog = describeTaskLog(toContainerInspect(container, [], context.host.cgroupVersion));
  container.markRemoving();
  if (taskLog !== undefined) await keepLog(context, container, taskLog);
  if (container.record.log.shipping !== undefined) await context.logShipping.release(container);
  await context.journal.remove(id);
  await context.volumes.release(id);
  context.images.release(id);
  context.containers.remove(id, name);
  container.markRemoved();
  context.events.emit(container.record, 'destroy');
}

async function keepLog(
  { logArchive }: EngineContext,
  { record, logDirectory }: Container,
  log: TaskLog,
): Promise<void> {
  if (record.log.driver === 'none') return;
  // A shipper may still need the files.
  if (record.log.shipping === undefined) await logArchive?.move(log, logDirectory);
  else await logArchive?.link(log, logDirectory);
}

/** Resolves with the exit code once the condition is met. */
export async function waitContainer(
  container: Container,
  condition: WaitCondition,
  signal: AbortSignal,
): Promise<number> {
  if (condition === 'removed') await container.waitUntil(() => container.isRemoved, signal);
  else if (condition === 'not-running') await container.waitUntil(() => !container.isRunning, signal);
  else {
    if (!container.isRunning) await container.waitUntil(() => container.isRunning || container.isRemoved, signal);
    await container.waitUntil(() => !container.isRunning, signal);
  }
  return container.lastExitCode;
}

/** Freezes all processes of a container. */
export function pauseContainer(context: EngineContext, container: Container): Promise<void> {
  return container.lock.run(async () => {
    const { id, name, state } = container.record;
    if (state.kind !== 'running') throw embeddedError('container-not-running', { id });
    if (container.isPaused) throw embeddedError('container-already-paused', { name });
    // Persist the phase first, so that the container can be unpaused if the daemon is killed in between.
    await container.transition({ ...state, isPaused: true });
    try {
      await context.cgroups.freeze(id);
    } catch (cause) {
      await unfreeze(context, container);
      throw cause;
    }
    context.events.emit(container.record, 'pause');
  });
}

/** The pause for a snapshot is normally much shorter than this. */
const SHORT_PAUSE_MS = 2_000;

/** Waits briefly for a container to resume, so that scheduled snapshots do not make commands fail at random. It may stay paused. */
export async function awaitShortPause(
  context: EngineContext,
  container: Container,
  signal: AbortSignal,
): Promise<void> {
  const resumed = new AbortController();
  const stopWatching = container.watch(() => {
    if (!container.isPaused) resumed.abort();
  });
  await sleep(context.clock, SHORT_PAUSE_MS, AbortSignal.any([signal, resumed.signal]));
  stopWatching();
  signal.throwIfAborted();
}

/** Resumes a paused container. */
export function unpauseContainer(context: EngineContext, container: Container): Promise<void> {
  return container.lock.run(async () => {
    if (!container.isPaused) throw embeddedError('container-not-paused', { name: container.record.name });
    await unfreeze(context, container);
    context.events.emit(container.record, 'unpause');
  });
}

/** The caller must hold the container's lock, unless the engine is still starting. */
export async function unfreeze(context: EngineContext, container: Container): Promise<void> {
  const { id, state } = container.record;
  await context.cgroups.thaw(id);
  if (state.kind !== 'running') return;
  const { isPaused: _before, ...unpaused } = state;
  await container.transition(unpaused);
}
