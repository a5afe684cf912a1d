import { signalTo } from '../../../os/index.ts';
import type { WaitCondition } from '../../port/local.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { parseSignal } from '../spec/signals.ts';
import type { Container } from './container.ts';
import { cleanRun, startContainer } from './start.ts';

const SIGKILL = 9;

/** Sends a signal by name or number; refuses when the container does not run. */
export async function killContainer(context: EngineContext, container: Container, signal: string): Promise<void> {
  const { id } = container.record;
  const number = parseSignal(signal === '' ? 'SIGKILL' : signal);
  if (!(await send(context, container, number))) throw embeddedError('container-not-running', { id });
}

/** False when it does not run. In a turn, so that its end, which has one of its own, is told after the signal that brought it. */
function send(context: EngineContext, container: Container, number: number): Promise<boolean> {
  return container.turns.run(async () => {
    if (!(await signalFirst(context, container, number))) return false;
    // What is to end has to go on for that.
    const isEnd = number === SIGKILL || number === parseSignal(container.record.stopSignal);
    if (isEnd && container.isPaused) await unfreeze(context, container);
    context.events.emit(container.record, 'kill', { signal: String(number) });
    return true;
  });
}

/** Signals the first process, as `runc kill` does in ten times the time; false when it is gone. */
async function signalFirst(context: EngineContext, { record }: Container, number: number): Promise<boolean> {
  const { id, state } = record;
  if (state.kind !== 'running') return false;
  const { pid, startTicks } = state;
  if (startTicks === undefined) return await context.runc.kill(id, number);
  const isThere = await signalTo({ pid, startTicks }, number);
  if (isThere && number === SIGKILL) await context.cgroups.thaw(id);
  return isThere;
}

/** Waits for the end of a run, at most `graceMs` (negative: for ever). `true` when it has ended. */
async function endsWithin(
  context: EngineContext,
  container: Container,
  graceMs: number,
  signal: AbortSignal,
): Promise<boolean> {
  const late = new AbortController();
  const cancel = graceMs < 0 ? undefined : context.clock.after(graceMs, () => late.abort());
  try {
    await container.until(() => !container.isRunning, AbortSignal.any([signal, late.signal]));
    return true;
  } catch (cause) {
    if (late.signal.aborted && !signal.aborted) return false;
    throw cause;
  } finally {
    cancel?.();
  }
}

/** Stop signal, then after the grace SIGKILL; resolves when the container has ended. One that does not run is left alone. */
export async function stopContainer(
  context: EngineContext,
  container: Container,
  graceMs: number,
  signal: AbortSignal,
): Promise<void> {
  // A start that is under way comes to its end first.
  await container.turns.run(async () => undefined);
  if (!container.isRunning) return;
  const { record } = container;
  const number = parseSignal(record.stopSignal);
  await send(context, container, number);
  if (!(await endsWithin(context, container, graceMs, signal))) {
    await send(context, container, SIGKILL);
    await container.until(() => !container.isRunning, signal);
  }
  context.events.emit(container.record, 'stop');
}

/**
 * Stops a container if it runs and starts it again. One that would remove itself once it has ended is kept for the start, and goes
 * when that fails.
 */
export async function restartContainer(
  context: EngineContext,
  container: Container,
  graceMs: number,
  signal: AbortSignal,
): Promise<void> {
  container.restarts++;
  try {
    await stopContainer(context, container, graceMs, signal);
    await startContainer(context, container, signal);
    context.events.emit(container.record, 'restart');
  } finally {
    container.restarts--;
    context.selfRemovals.consider(context, container);
  }
}

/**
 * Removes a container with its anonymous volumes, killing it first. Resolves also when somebody else has removed it meanwhile; takes
 * over from one who gave up or failed.
 */
export async function removeContainer(
  context: EngineContext,
  container: Container,
  signal: AbortSignal,
): Promise<void> {
  while (container.isBeingRemoved && !container.isGone)
    await container.until(() => container.isGone || !container.isBeingRemoved, signal);
  if (container.isGone) return;
  container.beginRemoval();
  try {
    await container.turns.run(async () => undefined);
    if (container.isRunning) {
      await signalFirst(context, container, SIGKILL);
      await container.until(() => !container.isRunning, signal);
    }
    await container.turns.run(() => discard(context, container));
  } catch (cause) {
    container.giveUpRemoval();
    throw cause;
  }
}

/** Takes a container away that does not run. Every step may be repeated after a crash. */
export async function discard(context: EngineContext, container: Container): Promise<void> {
  const { id, name, state } = container.record;
  const hadRun = state.kind !== 'created' && state.kind !== 'exited';
  if (hadRun || container.isUntidy) await cleanRun(context, container, state.kind === 'starting');
  container.markRemoving();
  await context.journal.remove(id);
  await context.volumes.letGo(id);
  context.images.release(id);
  context.containers.remove(id, name);
  container.markGone();
  context.events.emit(container.record, 'destroy');
}

/** Resolves with the exit code once the condition holds. */
export async function waitContainer(
  container: Container,
  condition: WaitCondition,
  signal: AbortSignal,
): Promise<number> {
  if (condition === 'removed') await container.until(() => container.isGone, signal);
  else if (condition === 'not-running') await container.until(() => !container.isRunning, signal);
  else {
    if (!container.isRunning) await container.until(() => container.isRunning || container.isGone, signal);
    await container.until(() => !container.isRunning, signal);
  }
  return container.lastExitCode;
}

/** Halts all processes of a container where they stand. */
export function pauseContainer(context: EngineContext, container: Container): Promise<void> {
  return container.turns.run(async () => {
    const { id, name, state } = container.record;
    if (state.kind !== 'running') throw embeddedError('container-not-running', { id });
    if (container.isPaused) throw embeddedError('container-paused-already', { name });
    // Noted first: a daemon that is killed in between leaves one that can be unpaused.
    await container.become({ ...state, isPaused: true });
    try {
      await context.cgroups.freeze(id);
    } catch (cause) {
      await unfreeze(context, container);
      throw cause;
    }
    context.events.emit(container.record, 'pause');
  });
}

/** Lets them go on. */
export function unpauseContainer(context: EngineContext, container: Container): Promise<void> {
  return container.turns.run(async () => {
    if (!container.isPaused) throw embeddedError('container-not-paused', { name: container.record.name });
    await unfreeze(context, container);
    context.events.emit(container.record, 'unpause');
  });
}

/** To be called in a turn of the container. */
async function unfreeze(context: EngineContext, container: Container): Promise<void> {
  const { id, state } = container.record;
  await context.cgroups.thaw(id);
  if (state.kind !== 'running') return;
  const { isPaused: _before, ...others } = state;
  await container.become(others);
}
