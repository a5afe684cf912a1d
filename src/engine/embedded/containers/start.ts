import { join } from 'node:path';
import type { RucheError } from '../../../base/index.ts';
import { timestamp } from '../../../model/index.ts';
import { argumentsOf, identify, killNow, readIfThere } from '../../../os/index.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { isThere } from '../host/path-exists.ts';
import { LogKeeper } from '../logs/rotator.ts';
import { type MonitorOutcome, startMonitor } from '../runtime/monitor.ts';
import { isProgramOf } from '../runtime/runc.ts';
import type { Container } from './container.ts';
import type { ContainerPhase, RunningPhase } from './record.ts';

/** Files that a run leaves in the bundle and the next must not find; a runc that was killed leaves its draft `.pidfile`. */
const runFiles = ['oom', 'pidfile', '.pidfile', 'conmon.pid', 'attach', 'ctl', 'winsz'];

/** Ends everything of a run that may be left: monitor, processes, cgroup, runc's state, files. Safe to repeat. */
export async function cleanRun(context: EngineContext, container: Container, mayBeStarting: boolean): Promise<void> {
  const { id } = container.record;
  if (mayBeStarting) await context.runc.endPrograms(id);
  else {
    const pid = await monitorPid(context, container);
    if (pid !== undefined) killNow(pid);
  }
  await context.runc.delete(id);
  await context.cgroups.removeContainer(id);
  await forgetRun(context, container);
  container.isUntidy = false;
}

/** The monitor that the bundle's file names, if the number is still its own. */
export async function monitorPid(context: EngineContext, container: Container): Promise<number | undefined> {
  const pid = Number(await readIfThere(join(container.bundle, 'conmon.pid')));
  const args = pid > 0 ? await argumentsOf(pid) : undefined;
  return args !== undefined && isProgramOf(args, container.record.id, context.runc.root) ? pid : undefined;
}

/** Takes away what a run has left in files. */
export async function forgetRun(context: EngineContext, container: Container): Promise<void> {
  const paths = [context.exits.fileOf(container.record.id), ...runFiles.map((name) => join(container.bundle, name))];
  await context.files.perform(paths.map((path) => ({ kind: 'remove-file', path })));
  await context.volumes.end(container.record);
}

export async function keepLog(context: EngineContext, container: Container): Promise<void> {
  const { log, id } = container.record;
  container.logKeeper?.stop();
  container.logKeeper = undefined;
  if (log.driver === 'none') return;
  container.logKeeper = new LogKeeper(container.logDirectory, log.maxFiles, (cause) =>
    context.log.warn({ container: id, cause }, 'container log rotation'),
  );
  await container.logKeeper.start();
}

/** Exit code and error of a container that could not be started, by the text of runc, as dockerd tells them apart. */
export function startFailure(
  message: string,
  command: string,
): { readonly exitCode: number; readonly refusal: RucheError } {
  const isOfCommand = message.includes(`exec: "${command}":`);
  const exitCode =
    isOfCommand && /executable file not found|no such file or directory/i.test(message)
      ? 127
      : isOfCommand && /permission denied|is a directory/i.test(message)
        ? 126
        : 128;
  const code = exitCode === 128 ? 'container-start-failed' : 'container-command-not-runnable';
  return { exitCode, refusal: embeddedError(code, { why: message }) };
}

/** What a container is after a start that failed: how an earlier run of it ended stays known. */
function notStarted(
  before: ContainerPhase,
  failure?: { readonly exitCode: number; readonly error: string },
): ContainerPhase {
  if (before.kind === 'exited') return { ...before, ...failure };
  return { kind: 'created', ...(failure && { exitCode: failure.exitCode, lastError: failure.error }) };
}

/** runc could not make the container or let it go; the text is runc's. */
class StartRefused extends Error {}

function monitor(context: EngineContext, container: Container): Promise<MonitorOutcome> {
  const { record, bundle } = container;
  const { host, runc } = context;
  return startMonitor(
    {
      id: record.id,
      bundle,
      layerCount: record.image.layers.length,
      exitDirectory: context.exits.path,
      runcPath: runc.path,
      runcRoot: runc.root,
      conmonPath: host.conmonPath,
      tty: record.create.Tty === true,
      stdin: record.create.OpenStdin === true,
      // A terminal is not closed with a client: the next one may type.
      keepsStdinOpen: record.create.StdinOnce !== true || record.create.Tty === true,
      log:
        record.log.driver === 'none'
          ? undefined
          : { path: join(container.logDirectory, 'log'), maxSizeBytes: record.log.maxSizeBytes },
    },
    context.launcher,
  );
}

/** The record of a container whose monitor runs and which was let go. */
async function run(
  context: EngineContext,
  container: Container,
  bootId: string,
  linked: Promise<void>,
): Promise<RunningPhase> {
  // A kernel setting may be that of a link.
  if (Object.keys(container.record.create.HostConfig?.Sysctls ?? {}).length > 0) await linked;
  await context.volumes.begin(container.record);
  const outcome = await monitor(context, container);
  if (outcome.kind === 'failed') throw new StartRefused(outcome.message);
  // The monitor has made the log file by now.
  await keepLog(context, container);
  await container.joined((cause) =>
    context.log.warn({ container: container.record.id, cause }, 'client not attached before the start'),
  );
  const [monitorIdentity, first] = await Promise.all([identify(outcome.monitorPid), identify(outcome.pid)]);
  await linked;
  const startedAt = timestamp(context.clock.now());
  const { error } = await context.runc.start(container.record.id, outcome.pid);
  if (error !== undefined) throw new StartRefused(error);
  return {
    kind: 'running',
    startedAt,
    bootId,
    pid: outcome.pid,
    ...(first && { startTicks: first.startTicks }),
    ...(monitorIdentity === undefined ? {} : { monitor: monitorIdentity }),
  };
}

/** After a start that failed at any point: nothing of it stays, and the record says why. Gives the error to tell. */
async function giveUp(
  context: EngineContext,
  container: Container,
  before: ContainerPhase,
  cause: unknown,
): Promise<unknown> {
  const { record } = container;
  const failure = cause instanceof StartRefused ? startFailure(cause.message, record.args[0] ?? '') : undefined;
  const error = failure?.refusal ?? cause;
  container.logKeeper?.stop();
  container.logKeeper = undefined;
  container.hasFailedToStart = true;
  try {
    await cleanRun(context, container, true);
    const told = failure && { exitCode: failure.exitCode, error: failure.refusal.message };
    await container.become(notStarted(before, told));
    context.selfRemovals.consider(context, container);
  } catch (second) {
    // It stays in phase `starting`: whoever starts or removes it next cleans first, and so does the next daemon.
    context.log.error({ container: record.id, cause: second }, 'container start not undone');
  }
  return error;
}

async function startNow(context: EngineContext, container: Container, linked: Promise<void>): Promise<void> {
  const { record } = container;
  if (container.isBeingRemoved) throw embeddedError('container-being-removed', { id: record.id });
  const before = record.state;
  if (before.kind === 'running') return;
  if (record.networkNamespace !== undefined && !(await isThere(record.networkNamespace)))
    throw embeddedError('container-network-gone', { name: record.name, path: record.networkNamespace });
  // First of all: cleaning takes away what else tells of the last end.
  if (!container.isSaved) await container.save();
  if (before.kind === 'starting' || container.isUntidy) await cleanRun(context, container, before.kind === 'starting');
  else if (before.kind === 'exited') await forgetRun(context, container);
  const { bootId } = context.host;
  await container.become({ kind: 'starting', bootId, at: timestamp(context.clock.now()) });
  try {
    const phase = await run(context, container, bootId, linked);
    container.hasFailedToStart = false;
    await container.become(phase, () => context.events.emit(container.record, 'start'));
  } catch (cause) {
    throw await giveUp(context, container, before, cause);
  }
}

/**
 * Starts a container; one that runs is left alone. Resolves when its process has been let go, which waits for `linked`.
 *
 * Measured on 2 cores, kernel 6.18, cgroup v1, against the same steps by hand (mkdir, overlay, conmon, runc create and start) in the
 * same run, medians per container: idle 43 ms; on a busy machine one by one 62 ms (by hand 71), 4 at once 36 (38), 8 at once
 * 47 (54). Removal of 50 at once 17 ms each (17). What the journal adds is below what the runs differ.
 */
export function startContainer(
  context: EngineContext,
  container: Container,
  signal: AbortSignal,
  linked: Promise<void> = Promise.resolve(),
): Promise<void> {
  return container.turns.run(async () => {
    signal.throwIfAborted();
    await context.starts.run(async () => {
      signal.throwIfAborted();
      await startNow(context, container, linked);
    });
  });
}
