import { chown, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { RucheError, sleep, wallTime } from '../../../base/index.ts';
import { timestamp } from '../../../model/index.ts';
import { identify, killNow, processArguments, readIfExists, resolveHostPath } from '../../../os/index.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { pathExists } from '../host/path-exists.ts';
import type { LogFile } from '../logs/files.ts';
import { LogRotator } from '../logs/rotator.ts';
import { type MonitorOutcome, startMonitor } from '../runtime/monitor.ts';
import { isHelperProcess } from '../runtime/runtime.ts';
import { checkSourcePropagation } from '../spec/propagation.ts';
import { toHostId } from '../user-namespace/stage.ts';
import { bundleFileSteps, runtimeConfig } from './bundle-files.ts';
import type { Container } from './container.ts';
import { hasHostAccess } from './host-access.ts';
import { foreignSources, requireResponsiveMounts } from './mounts.ts';
import { type ContainerPhase, type ContainerRecord, isTaskContainer, type RunningPhase } from './record.ts';
import { isRestarting } from './restart-policy.ts';
import { chooseRuntime, runtimeOf } from './runtime-choice.ts';
import { checkMountTargets, ensureDevDirectory, verifyMounts } from './runtime-guards.ts';
import { prepareSandbox } from './sandbox.ts';
import { applyTmpfsModes } from './tmpfs-modes.ts';

/** Files that a run leaves in the bundle and that must not exist at the next start. A killed runc leaves `.pidfile`. */
const runFiles = ['oom', 'pidfile', '.pidfile', 'conmon.pid', 'attach', 'ctl', 'winsz'];

/** A start that accesses paths of the host counts toward the limit for at most this long, which is several times a normal start. */
const START_SLOT_TIMEOUT_MS = 250;

/** Removes everything left over from a run: the monitor, processes, cgroup, runtime state and files. It is idempotent. */
export async function cleanUpRun(context: EngineContext, container: Container, mayBeStarting: boolean): Promise<void> {
  const { id } = container.record;
  if (mayBeStarting) await context.runc.killHelperProcesses(id);
  else {
    const pid = await monitorPid(context, container);
    if (pid !== undefined) killNow(pid);
  }
  await context.runc.delete(id);
  await context.cgroups.removeContainer(id);
  await removeRunFiles(context, container);
  container.needsCleanup = false;
}

/** Returns the PID from the bundle's `conmon.pid`, if that process is still this container's monitor. */
export async function monitorPid(context: EngineContext, container: Container): Promise<number | undefined> {
  const pid = Number(await readIfExists(join(container.bundle, 'conmon.pid')));
  const args = pid > 0 ? await processArguments(pid) : undefined;
  return args !== undefined && isHelperProcess(args, container.record.id, context.runc.root) ? pid : undefined;
}

/** Removes the files that a run left behind and unmounts the container's volumes. */
export async function removeRunFiles(context: EngineContext, container: Container): Promise<void> {
  const paths = [context.exits.pathFor(container.record.id), ...runFiles.map((name) => join(container.bundle, name))];
  await context.files.perform(paths.map((path) => ({ kind: 'remove-file', path })));
  context.exits.inMemory.remove(container.record.id);
  await context.volumes.unmount(container.record);
}

/** Starts to rotate a running container's log, and to ship it if its driver has a collector. */
export async function startLogRotation(context: EngineContext, container: Container): Promise<void> {
  const { log, id } = container.record;
  await container.stopLogRotation();
  if (log.driver === 'none') return;
  // The shipper must know its position before a file expires.
  if (log.shipping !== undefined) await context.logShipping.start(container);
  const onExpire = (file: LogFile) => context.logShipping.expire(id, file);
  const onRotate = (older: LogFile, newer: LogFile) => {
    container.newestLogSequence = newer.sequence;
    context.logShipping.rotated(container, older, newer);
  };
  container.logRotator = new LogRotator(container.logDirectory, { ...log, onExpire, onRotate }, (cause) =>
    context.log.warn({ container: id, cause }, 'failed to rotate container log'),
  );
  await container.logRotator.start();
}

/** Derives the exit code and the error of a failed start from the runtime's message, as dockerd does. */
export function startFailure(
  message: string,
  command: string,
): { readonly exitCode: number; readonly error: RucheError } {
  const isCommandError = message.includes(`exec: "${command}":`);
  const exitCode =
    isCommandError && /executable file not found|no such file or directory/i.test(message)
      ? 127
      : isCommandError && /permission denied|is a directory/i.test(message)
        ? 126
        : 128;
  const code = exitCode === 128 ? 'container-start-failed' : 'container-command-not-runnable';
  return { exitCode, error: embeddedError(code, { reason: message }) };
}

/** Returns the phase after a failed start. A container that ran before stays in the `exited` phase. */
function phaseAfterFailedStart(
  before: ContainerPhase,
  failure?: { readonly exitCode: number; readonly error: string },
): ContainerPhase {
  if (before.kind === 'exited') return { ...before, ...failure };
  return { kind: 'created', ...(failure && { exitCode: failure.exitCode, lastError: failure.error }) };
}

/** The runtime failed to create or start the container, with this message. */
class RuntimeStartError extends Error {}

async function launchMonitor(context: EngineContext, container: Container): Promise<MonitorOutcome> {
  const { record, bundle } = container;
  const runtime = runtimeOf(context, record);
  const stage = record.hasUserNamespace ? (await runtimeConfig(context, record)).stage : undefined;
  return await startMonitor(
    {
      id: record.id,
      bundle,
      layerCount: record.image.layers.length,
      mounts: record.mounts,
      stage,
      exitDirectory: context.exits.path,
      persistDirectory: context.exits.inMemory.prepare(record.id),
      runtime: runtime.program,
      program: record.args[0] ?? '',
      conmonPath: context.host.conmonPath,
      tty: record.create.Tty === true,
      stdin: record.create.OpenStdin === true,
      // A terminal stays open when a client detaches, so that the next client can type.
      keepsStdinOpen: record.create.StdinOnce !== true || record.create.Tty === true,
      log:
        record.log.driver === 'none'
          ? undefined
          : { path: join(container.logDirectory, 'log'), maxSizeBytes: record.log.maxSizeBytes },
    },
    context.launcher,
  );
}

/** Only the node can tell that a path is on a file system such as NFS. The node's description reports each such case. */
async function launchOrOptOut(context: EngineContext, container: Container): Promise<MonitorOutcome> {
  const outcome = await launchMonitor(context, container);
  const unmappedTarget = outcome.kind === 'failed' ? outcome.unmappedTarget : undefined;
  const { record } = container;
  if (unmappedTarget === undefined || !record.optOutTargets?.includes(unmappedTarget)) return outcome;
  context.log.warn(
    { container: record.id, target: unmappedTarget },
    'mount cannot be idmapped; using no user namespace',
  );
  const changes = { hasUserNamespace: false, unmappedTarget, runtime: 'runc' } as const;
  // After a crash between these writes, the next start arrives here again.
  await context.files.perform(await bundleFileSteps(context, { ...record, ...changes }));
  await container.amend(changes);
  return await launchMonitor(context, container);
}

/** Lets a container's user open /dev/stdout, to which many images link their logs. runc cannot do this from a user namespace. */
async function chownStandardStreams(pid: number, { uid, gid }: ContainerRecord['user']): Promise<void> {
  for (const fd of [0, 1, 2]) {
    const path = `/proc/${pid}/fd/${fd}`;
    if ((await stat(path)).isFIFO()) await chown(path, toHostId(uid), toHostId(gid));
  }
}

async function checkPropagation(mounts: ContainerRecord['mounts']): Promise<void> {
  for (const mount of mounts) {
    if (mount.kind !== 'bind' || mount.propagation.endsWith('private')) continue;
    // runc reports a source that no longer exists.
    const source = await resolveHostPath(mount.source);
    if (source !== undefined)
      checkSourcePropagation(source, mount.propagation, await readFile('/proc/self/mountinfo', 'utf8'));
  }
}

function withSecretVariables({ record, secretVariables }: Container): ContainerRecord {
  const others = record.env.filter((entry) => !secretVariables.has(entry.slice(0, entry.indexOf('='))));
  return { ...record, env: [...others, ...[...secretVariables].map(([name, value]) => `${name}=${value}`)] };
}

/** Starts the monitor and the container's process, and returns the running phase. */
async function run(
  context: EngineContext,
  container: Container,
  bootId: string,
  linked: Promise<void>,
): Promise<RunningPhase> {
  // A sysctl may refer to a network interface, so the interfaces must exist first.
  if (Object.keys(container.record.create.HostConfig?.Sysctls ?? {}).length > 0) await linked;
  // The limits of a standalone container can change between its runs. Devices and namespaces are looked up at each start.
  if (!isTaskContainer(container.record) || hasHostAccess(container.record.create.HostConfig ?? {}))
    await context.files.perform(await bundleFileSteps(context, withSecretVariables(container)));
  await checkPropagation(container.record.mounts);
  await context.volumes.mount(container.record);
  await requireResponsiveMounts(context, container.record.mounts);
  await ensureDevDirectory(container.bundle, container.record.image.layers);
  const mountPoints = await checkMountTargets(container.bundle, container.record);
  const outcome = await launchOrOptOut(context, container);
  const runtime = runtimeOf(context, container.record);
  if (outcome.kind === 'failed') {
    await runtime.discardBadFilters(outcome.message);
    throw new RuntimeStartError(outcome.message);
  }
  await verifyMounts(outcome.pid, container.record, mountPoints);
  if (container.record.hasUserNamespace) await chownStandardStreams(outcome.pid, container.record.user);
  await applyTmpfsModes(context, outcome.pid, container.record.mounts);
  // The monitor has created the log file by now.
  await startLogRotation(context, container);
  await container.runBeforeStartHooks((cause) =>
    context.log.warn({ container: container.record.id, cause }, 'failed to attach client before container start'),
  );
  const [monitorIdentity, initProcess] = await Promise.all([identify(outcome.monitorPid), identify(outcome.pid)]);
  await linked;
  const startedAt = timestamp(wallTime(context.clock));
  const { error } = await runtime.start(container.record.id, outcome.pid);
  if (error !== undefined) throw new RuntimeStartError(error);
  return {
    kind: 'running',
    startedAt,
    bootId,
    pid: outcome.pid,
    ...(initProcess && { startTicks: initProcess.startTicks }),
    ...(monitorIdentity === undefined ? {} : { monitor: monitorIdentity }),
  };
}

/** Cleans up after a failed start and records the reason. Returns the error to report. */
async function rollBackStart(
  context: EngineContext,
  container: Container,
  before: ContainerPhase,
  cause: unknown,
): Promise<unknown> {
  const { record } = container;
  const failure = cause instanceof RuntimeStartError ? startFailure(cause.message, record.args[0] ?? '') : undefined;
  const error = failure?.error ?? cause;
  await container.stopLogRotation();
  container.hasFailedToStart = true;
  context.startProbe.recordFailure();
  try {
    await cleanUpRun(context, container, true);
    // The agent retries a task's start after other errors, so they must not look like the container's result.
    const isRecorded = failure !== undefined || !isTaskContainer(record);
    const details =
      isRecorded && error instanceof RucheError
        ? { exitCode: failure?.exitCode ?? 128, error: error.message }
        : undefined;
    await container.transition(phaseAfterFailedStart(before, details));
    context.autoRemover.removeIfDue(context, container);
  } catch (cleanupError) {
    // The container stays in the `starting` phase. The next start, removal or recovery cleans it up first.
    context.log.error({ container: record.id, cause: cleanupError }, 'failed to clean up after failed container start');
  }
  return error;
}

async function startLocked(
  context: EngineContext,
  container: Container,
  network: ReturnType<typeof prepareSandbox>,
  restartCount?: number,
): Promise<void> {
  const { record } = container;
  if (container.isBeingRemoved) throw embeddedError('container-being-removed', { id: record.id });
  const before = record.state;
  if (before.kind === 'running') return;
  if (record.networkNamespace !== undefined && !(await pathExists(record.networkNamespace)))
    throw embeddedError('container-network-removed', { name: record.name, path: record.networkNamespace });
  // Persist the last exit first, because cleanup deletes the only other record of it.
  if (!container.isSaved) await container.save();
  if (before.kind === 'starting' || container.needsCleanup)
    await cleanUpRun(context, container, before.kind === 'starting');
  else if (before.kind === 'exited') await removeRunFiles(context, container);
  const { bootId } = context.host;
  const state = { kind: 'starting', bootId, at: timestamp(wallTime(context.clock)) } as const;
  const runtime = chooseRuntime(context, record);
  await container.amend({ state, runtime, ...(restartCount !== undefined && { restartCount }) });
  try {
    const { linked } = await network;
    const phase = await run(context, container, bootId, linked);
    container.hasFailedToStart = false;
    context.startProbe.recordSuccess();
    container.wasKilled = false;
    container.hasOomKill = false;
    await container.transition(phase, () => context.events.emit(container.record, 'start'));
  } catch (cause) {
    throw await rollBackStart(context, container, before, cause);
  }
}

/** Runs a start within the limit on concurrent starts. A start that waits for a plugin or a file server must not delay the others. */
async function limitStart(context: EngineContext, record: ContainerRecord, start: () => Promise<void>): Promise<void> {
  const { mounts, create } = record;
  if (mounts.some((mount) => mount.kind === 'volume' && mount.driver !== undefined)) return await start();
  const mayHang = foreignSources(context, mounts).length > 0 || (create.HostConfig?.Devices ?? []).length > 0;
  if (!mayHang) return await context.startLimiter.run(start);
  const { started } = await context.startLimiter.run(async () => {
    const settled = new AbortController();
    const started = start().finally(() => settled.abort());
    await Promise.race([started, sleep(context.clock, START_SLOT_TIMEOUT_MS, settled.signal)]);
    return { started };
  });
  await started;
}

/** The sandbox may have to wait for a manager, so it is prepared before the start counts toward the limit. */
async function startWithSandbox(
  context: EngineContext,
  container: Container,
  signal: AbortSignal,
  linked: Promise<void>,
  restartCount?: number,
): Promise<void> {
  const network = prepareSandbox(context, container, linked);
  // `startLocked` records a failure like that of any other step.
  await Promise.allSettled([network]);
  try {
    // After a reboot, the network may not be available yet. That must not use up a limited number of retries.
    if (restartCount !== undefined && container.record.create.HostConfig?.RestartPolicy?.MaximumRetryCount)
      await network;
    const start = async () => {
      signal.throwIfAborted();
      await startLocked(context, container, network, restartCount);
    };
    await limitStart(context, container.record, start);
  } finally {
    if (!container.isRunning) await context.networking?.release(container.record.id);
  }
}

/**
 * Starts a container, unless it is already running. Waits for `linked` before starting the process, and resolves once
 * the process has started.
 *
 * Median times per container on 2 cores, kernel 6.18 and cgroup v1 follow. The figures in parentheses are for the same
 * steps run manually (mkdir, overlay mount, conmon, runc create and start). A start takes 43 ms on an idle host. On a
 * busy host it takes 62 ms (71) sequentially, 36 ms (38) with 4 in parallel, and 47 ms (54) with 8 in parallel.
 * Removing 50 in parallel takes 17 ms (17) each. The journal's overhead is below the variance between runs.
 */
export function startContainer(
  context: EngineContext,
  container: Container,
  signal: AbortSignal,
  linked: Promise<void> = Promise.resolve(),
): Promise<void> {
  return container.lock.run(async () => {
    signal.throwIfAborted();
    await startWithSandbox(context, container, signal, linked);
    const { restartCount, isStopped } = container.record;
    if (restartCount || isStopped) await container.amend({ restartCount: 0, isStopped: false });
  });
}

/** Counts a restart and starts a container, if its restart policy still asks for that. Rejects if the start fails. */
export function startByPolicy(context: EngineContext, container: Container, signal: AbortSignal): Promise<void> {
  return container.lock.run(async () => {
    signal.throwIfAborted();
    if (container.isBeingRemoved || !isRestarting(container.record)) return;
    await startWithSandbox(context, container, signal, Promise.resolve(), (container.record.restartCount ?? 0) + 1);
  });
}
