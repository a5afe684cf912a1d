import { join } from 'node:path';
import { timestamp } from '../../../model/index.ts';
import { isAlive, readIfThere } from '../../../os/index.ts';
import type { EngineContext } from '../context.ts';
import type { ExitRecord } from '../runtime/exit-directory.ts';
import type { Container } from './container.ts';
import type { ExitedPhase } from './record.ts';
import { exitedPhase, LOST_EXIT_CODE, MONITOR_LOST } from './recovery.ts';
import { cleanRun, forgetRun } from './start.ts';

/** The monitor leaves a file when the kernel ended something of the container for memory. */
export async function wasOomKilled(container: Container): Promise<boolean> {
  return (await readIfThere(join(container.bundle, 'oom'))) !== undefined;
}

function announce(context: EngineContext, container: Container, phase: ExitedPhase, atNs?: bigint): void {
  if (phase.oomKilled) context.events.emit(container.record, 'oom', {}, atNs);
  context.events.emit(container.record, 'die', { exitCode: String(phase.exitCode) }, atNs);
}

function stopKeeping(container: Container): void {
  container.logKeeper?.keep();
  container.logKeeper?.stop();
  container.logKeeper = undefined;
}

async function end(context: EngineContext, container: Container, exit: ExitRecord): Promise<void> {
  const { state, id } = container.record;
  if (state.kind !== 'running') return;
  const phase = exitedPhase(state.startedAt, exit, await wasOomKilled(container));
  stopKeeping(container);
  await endAs(context, container, phase, () => announce(context, container, phase));
  // Who waits for the end knows it by now; a start or removal that follows waits for its turn behind this.
  container.isUntidy = true;
  await context.cgroups.removeContainer(id);
  if (container.isSaved) {
    await context.runc.forget(id);
    await forgetRun(context, container);
    container.isUntidy = false;
  }
  context.selfRemovals.consider(context, container);
}

/** Brings a container to its end, for all who wait for it and, where the disk takes it, for later daemons. */
export function endAs(
  context: EngineContext,
  container: Container,
  phase: ExitedPhase,
  tell?: () => void,
): Promise<void> {
  const refused = (cause: unknown) =>
    context.log.warn({ container: container.record.id, cause }, 'end of container not written yet');
  return container.end(phase, refused, tell);
}

/** Tries again to write an end that the disk refused; that it was, was told then. */
async function saveLate(context: EngineContext, container: Container): Promise<void> {
  if (container.isSaved || container.isGone) return;
  const isWritten = await container.save().then(
    () => true,
    () => false,
  );
  if (isWritten && container.isUntidy) await cleanRun(context, container, false);
}

/** Called when a container's exit file may have come. */
export async function noticeExit(context: EngineContext, id: string): Promise<void> {
  const container = context.containers.get(id);
  if (container === undefined) return;
  await container.turns.run(async () => {
    const exit = container.isRunning ? await context.exits.read(id) : undefined;
    if (exit !== undefined) await end(context, container, exit);
  });
}

/**
 * Looks for exits whose notice was lost and for monitors that were killed: such a container can't be watched any more, so it is
 * ended and reported with exit code 255 and the reason. One that resists is noted and holds up no other; the next sweep tries again.
 */
export async function sweep(context: EngineContext): Promise<void> {
  for (const id of await context.exits.list()) await noted(context, id, noticeExit(context, id));
  for (const container of context.containers.all()) {
    const { state } = container.record;
    context.selfRemovals.consider(context, container);
    if (!container.isSaved) {
      const saving = container.turns.run(() => saveLate(context, container));
      await noted(context, container.record.id, saving);
    }
    if (state.kind !== 'running' || (state.monitor !== undefined && (await isAlive(state.monitor)))) continue;
    const ending = container.turns.run(() => endLost(context, container));
    await noted(context, container.record.id, ending);
  }
}

async function noted(context: EngineContext, id: string, ending: Promise<void>): Promise<void> {
  try {
    await ending;
  } catch (cause) {
    context.log.error({ container: id, cause }, 'container exit');
  }
}

async function endLost(context: EngineContext, container: Container): Promise<void> {
  const { state, id } = container.record;
  if (state.kind !== 'running') return;
  // Asked in this order: a monitor that ends in between has written its file before.
  if (state.monitor !== undefined && (await isAlive(state.monitor))) return;
  const exit = await context.exits.readLeft(id);
  if (exit !== undefined) return await end(context, container, exit);
  context.log.warn({ container: id, monitor: state.monitor?.pid }, 'container monitor lost');
  stopKeeping(container);
  await cleanRun(context, container, false);
  const phase: ExitedPhase = {
    kind: 'exited',
    startedAt: state.startedAt,
    finishedAt: timestamp(context.clock.now()),
    exitCode: LOST_EXIT_CODE,
    oomKilled: false,
    error: MONITOR_LOST,
  };
  await endAs(context, container, phase, () => announce(context, container, phase));
  context.selfRemovals.consider(context, container);
}
