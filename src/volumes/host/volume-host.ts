/**
 * Serves the managers' requests for the volumes of this node. A restore or a move first stages new data in a temporary
 * volume, and then swaps it into place. A mark is a small file in which a node notes the record and the generation of
 * one of its volumes.
 *
 * A generation is a number that rises whenever the data of a volume is moved or replaced.
 */
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { type Clock, type Log, type Random, RucheError, unreachable } from '../../base/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import {
  type ContainerId,
  type CopyReview,
  type ExpectedVolume,
  isHostPath,
  isNetworkStorage,
  isNodeLocal,
  type LoginAttempt,
  STACK_LABEL,
  taskIdOf,
  VOLUME_CLAIM_LABEL,
  VOLUME_NAME,
  type VolumeCheck,
  type VolumeReference,
} from '../../model/index.ts';
import type { NodeCopies } from '../copies/node-copies.ts';
import { openNodeCopies } from '../copies/open.ts';
import { failed, refused, volumeDataError } from '../errors.ts';
import { isLost, isPooled, replaceLostData, requireReachable } from '../pool/pooled-data.ts';
import { CONTENT_VOLUME } from '../project/task-mounts.ts';
import { resultOf, serveLease } from '../streams.ts';
import type {
  ForgetRequest,
  NodeVolume,
  OperationStream,
  Staging,
  SyncPass,
  VolumeRequest,
} from '../transport/operations.ts';
import { pack } from './archive.ts';
import {
  describeContainer,
  findTarget,
  type HostEngines,
  inspectUsers,
  probeHostPath,
  recreateDeletedDirectory,
  removeEndedTasks,
  requireDirectory,
  reserveInPool,
} from './directories.ts';
import { dump, load } from './dump.ts';
import { findDatabases, hasChangedSince } from './inspection.ts';
import { tryLogin } from './login.ts';
import { openMarkFiles } from './mark-files.ts';
import { dataGenerationOf, skipRefusedMark, VolumeMarks } from './marks.ts';
import { Pauses } from './pauses.ts';
import { type PruneFilters, type PruneReport, pruneUnprotected } from './prune.ts';
import { digest, measure, send } from './rsync.ts';
import type { SpaceLimits } from './space.ts';
import {
  adoptAnonymous,
  digestStaged,
  discard,
  receiveStaged,
  revert,
  setAside,
  stage,
  stageClone,
  stageEmpty,
  stageImport,
  swap,
  verify,
} from './staging.ts';
import { stopStrandedWriters } from './standalone-writers.ts';

/** How long the sizes of volumes are cached. Any viewer can ask for them, and measuring them visits every file. */
const SIZE_CACHE_MS = 10_000;
/** After the last copy of a move, the managers need at most this long to have the source marked as superseded. */
const HANDOVER_MS = 60_000;
const SIZE_TIMEOUT_MS = 10 * 60_000;

type Input = AsyncIterable<Uint8Array>;
type Reader<T> = (directory: string) => AsyncGenerator<Uint8Array, T> | Promise<T>;

/** Runs the operations that managers request on this node's volumes. They are documented in `transport/transport.ts`. */
export class VolumeHost {
  readonly marks: VolumeMarks;
  readonly copies: NodeCopies;
  readonly #engines: HostEngines;
  readonly #clock: Clock;
  readonly #limits: SpaceLimits;
  readonly #pauses: Pauses;
  readonly #log: Log;
  /** The running step of each staging operation. */
  readonly #steps = new Map<string, { readonly superseded: AbortController; readonly ended: Promise<unknown> }>();
  /** When a move has last read each volume while its writers were stopped. */
  readonly #handovers = new Map<string, number>();
  #sizes: { readonly result: Promise<ReadonlyMap<string, number>>; expiresAt: number } | undefined;

  private constructor(
    engines: HostEngines,
    limits: SpaceLimits,
    pauses: Pauses,
    { marks, copies }: Pick<VolumeHost, 'marks' | 'copies'>,
    log: Log,
  ) {
    this.marks = marks;
    this.copies = copies;
    this.#engines = engines;
    this.#clock = limits.clock;
    this.#limits = limits;
    this.#pauses = pauses;
    this.#log = log;
  }

  static async open(
    engines: HostEngines,
    stateDirectory: string,
    limits: SpaceLimits,
    { random, log }: { readonly random: Random; readonly log: Log },
  ): Promise<VolumeHost> {
    const pauses = new Pauses(engines, join(stateDirectory, 'paused-for-backup'), log);
    await pauses.recover();
    const markFiles = await openMarkFiles(engines, join(stateDirectory, 'volume-marks'));
    const marks = new VolumeMarks(markFiles);
    const copies = openNodeCopies(engines, marks, await markFiles.readAll(), { clock: limits.clock, random, log });
    return new VolumeHost(engines, limits, pauses, { marks, copies }, log);
  }

  close(): Promise<void> {
    return this.#pauses.close();
  }

  async *run(request: VolumeRequest, input: Input, signal: AbortSignal): OperationStream {
    const engines = this.#engines;
    switch (request.operation) {
      case 'list':
        return await this.#list(request.withSizes, signal);
      case 'check':
        return await Array.fromAsync(request.volumes, (volume) => this.#check(volume, signal));
      case 'probe':
        return await probeHostPath(engines, request.path);
      case 'find-databases':
        return await findDatabases(engines, request, signal);
      case 'try-login':
        return await tryLogin(engines, request.containerId, (await json(input)) as LoginAttempt, signal);
      case 'find-changes':
        return await hasChangedSince(engines, request, signal);
      case 'adopt':
        return yield* this.#step(request.volume.Name, signal, (inner) => adoptAnonymous(engines, request, inner));
      case 'supersede':
        for (const volume of request.volumes) await this.#supersede(volume, signal);
        return undefined;
      case 'forget':
        return await this.#forget(request, signal);
      case 'copy-records':
        return this.copies.listRecordIds();
      case 'copy-review':
        // The input is not validated, because nodes trust managers.
        return await this.copies.review((await json(input)) as CopyReview, signal);
      case 'copy-purge':
        return await this.copies.purge((await json(input)) as string[]);
      case 'pause':
        return yield* this.#pause(request.volumes, input, signal);
      case 'read':
        return yield* this.#readUnused(request.volume, signal, (directory) => pack(directory, signal, request));
      case 'measure':
        return await measure(await requireDirectory(engines, request.volume, signal), signal);
      case 'digest':
        return yield* this.#readStopped(request.volume, signal, (directory) => digest(directory, signal));
      case 'digest-staged':
        // This does not cancel the operation's running step, because it only reads, and must run beside rsync's
        // comparison.
        return await digestStaged(engines, request, signal);
      case 'send':
        return yield* this.#send(request.volume, request.pass, input, signal);
      case 'receive':
        return yield* this.#step(request.operationId, signal, (inner) =>
          receiveStaged(engines, this.#limits, request, input, inner),
        );
      case 'dump':
        return yield* dump(engines, request, this.#log, signal);
      case 'load':
        return yield* this.#step(request.operationId, signal, (inner) =>
          load(engines, this.#limits, request, input, inner),
        );
      case 'revert':
        return yield* this.#step(request.operationId, signal, (inner) => revert(engines, this, request, inner));
      case 'stage-empty':
        return yield* this.#step(request.operationId, signal, (inner) =>
          stageEmpty(engines, this.#limits, request, inner),
        );
      case 'stage':
        return yield* this.#step(request.operationId, signal, (inner) =>
          stage(engines, this.#limits, request, input, inner),
        );
      case 'import':
        return yield* this.#step(request.operationId, signal, (inner) =>
          stageImport(engines, this.#limits, request, input, inner),
        );
      case 'verify':
        return yield* this.#step(request.operationId, signal, (inner) => verify(engines, request, input, inner));
      case 'swap':
        return yield* this.#step(request.operationId, signal, (inner) => swap(engines, this, request, inner));
      case 'discard':
        return yield* this.#step(request.operationId, signal, (inner) => discard(engines, request, inner));
      default:
        return unreachable(request);
    }
  }

  /** Compares a volume with what a starting task expects. If it must start empty, its former data is set aside first. */
  async checkForTask(expectedVolume: ExpectedVolume, signal: AbortSignal): Promise<VolumeCheck> {
    if (expectedVolume.IsShared) await this.#requireNetworkStorage(expectedVolume.Name, signal);
    if (expectedVolume.State === 'new' && expectedVolume.StartsEmpty)
      await resultOf(
        this.#step(expectedVolume.ID, signal, (inner) =>
          setAside(this.#engines, this.#limits, this, expectedVolume, inner),
        ),
      );
    const { Name, State, IsPooled } = expectedVolume;
    if (State === 'new' && IsPooled) await reserveInPool(this.#engines, Name, { sizeBytes: 0 });
    const directory = this.#dataPath(Name);
    // Check for a link whose data is lost with the pool. The engine creates a volume that is missing, but it cannot
    // replace a broken link.
    if (directory !== undefined && State !== 'new' && (await isLost(this.#engines.pool, directory)))
      return { problem: 'missing' };
    if (directory !== undefined) await requireReachable(Name, directory);
    return await this.marks.check(expectedVolume, signal);
  }

  /** Stages a writable clone of the btrfs snapshot at a path. Returns the receipt that the swap needs. */
  stageClone(staging: Staging, snapshot: string, signal: AbortSignal): Promise<string> {
    return resultOf(
      this.#step(staging.operationId, signal, (inner) => stageClone(this.#engines, staging, snapshot, inner)),
    );
  }

  /** Stages a copy of the files in a directory outside the pool. Returns the receipt that the swap needs. */
  stageDirectory(staging: Staging, directory: string, signal: AbortSignal): Promise<string> {
    return resultOf(
      this.#step(staging.operationId, signal, async (inner) => {
        const request = { ...staging, sizeBytes: await measure(directory, inner) };
        await stage(this.#engines, this.#limits, request, pack(directory, inner), inner);
        return await verify(this.#engines, staging, pack(directory, inner), inner);
      }),
    );
  }

  /**
   * Runs `work` while all containers that can write to the volumes are paused or stopped.
   *
   * @throws {RucheError} `volume-writers-changed` if one of them has started or resumed meanwhile.
   */
  async whilePaused<T>(names: readonly string[], work: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const inspectWriters = async () =>
      (await Array.fromAsync(names, (name) => inspectUsers(this.#engines, name, 'writers', signal))).flat();
    const holder = {};
    try {
      await this.#pauses.pause(
        holder,
        (await inspectWriters()).map(({ Id }) => Id),
      );
      const before = await inspectWriters();
      const result = await work();
      const running = before.find(({ State }) => State.Running && !State.Paused);
      const writer = running ?? findWriter(before, await inspectWriters());
      if (writer !== undefined)
        throw volumeDataError('volume-writers-changed', { container: describeContainer(writer) });
      return result;
    } finally {
      await this.#pauses.release(holder);
    }
  }

  /** @throws {RucheError} `volume-operation-refused` if a container that can write to a volume is running or paused. */
  async requireStopped(name: string, signal: AbortSignal): Promise<void> {
    const writers = await inspectUsers(this.#engines, name, 'writers', signal);
    const running = writers.find(({ State }) => State.Running);
    if (running !== undefined) throw refused(`${describeContainer(running)} still uses volume ${name}`);
  }

  /** Reports whether a move has made its last copy of a volume so recently that it may still be handing the data over. */
  isBeingHandedOver(name: string): boolean {
    return this.#clock.now() - (this.#handovers.get(name) ?? Number.NEGATIVE_INFINITY) < HANDOVER_MS;
  }

  /**
   * Returns why the data of a volume could not be replaced now, or `undefined` if it could. The containers of tasks do
   * not count, because the managers stop those first.
   */
  async findSwapObstacle(volume: VolumeReference, signal: AbortSignal): Promise<string | undefined> {
    try {
      // The swap begins with this call, which rejects a volume of another stack, or one with a driver.
      await findTarget(this.#engines, volume, signal);
    } catch (error) {
      if (error instanceof RucheError && error.code === 'volume-operation-refused') return error.message;
      throw error;
    }
    const users = await inspectUsers(this.#engines, volume.Name, 'all', signal);
    const standalone = users.find(({ State, Config }) => State.Running && taskIdOf(Config.Labels) === undefined);
    return standalone && `${describeContainer(standalone)} uses volume ${volume.Name}; stop that container`;
  }

  async #supersede(current: ExpectedVolume, signal: AbortSignal): Promise<void> {
    await this.marks.supersede(current, signal);
    await this.#stopWritersIfOutdated(current.Name, signal);
  }

  async #stopWritersIfOutdated(name: string, signal: AbortSignal): Promise<void> {
    const mark = await this.marks.markOf(name, signal);
    if (mark?.IsSuperseded && !mark.IsUnidentified && !isHostPath(name))
      await stopStrandedWriters(this.#engines, name, signal);
  }

  async #check(expectedVolume: ExpectedVolume, signal: AbortSignal): Promise<VolumeCheck> {
    const directory = this.#dataPath(expectedVolume.Name);
    if (directory !== undefined && (await isLost(this.#engines.pool, directory)))
      return { problem: 'missing', isPooled: true };
    // One unreadable mark must not fail the checks of the node's other volumes.
    const result = await this.marks.check(expectedVolume, signal).catch(skipRefusedMark);
    const check = result ?? { isUnreadable: true };
    // After a reboot, the policy `always` starts a container again although it was stopped.
    if (result?.problem === 'superseded') await this.#stopWritersIfOutdated(expectedVolume.Name, signal);
    if (directory !== undefined && (await isPooled(directory))) return { ...check, isPooled: true };
    return (await this.#isNetworkStorage(expectedVolume.Name, signal)) ? { ...check, isShared: true } : check;
  }

  async #isNetworkStorage(name: string, signal: AbortSignal): Promise<boolean> {
    const volume = VOLUME_NAME.test(name) ? await this.#engines.engine.findVolume(name, signal) : undefined;
    return volume !== undefined && isNetworkStorage(volume.driver, volume.options);
  }

  /** The engine would otherwise give the task an empty local volume. */
  async #requireNetworkStorage(name: string, signal: AbortSignal): Promise<void> {
    const { engine, volumes } = this.#engines;
    const volume = await engine.findVolume(name, signal);
    if (volume !== undefined && isNetworkStorage(volume.driver, volume.options)) return;
    if (volume === undefined && (await volumes.findPlugin?.(name)) !== undefined) return;
    const remedy = volume === undefined ? 'create it here too, or start its plugin' : 'replace the local volume here';
    throw refused(
      `volume ${name} was network storage on the task's last node, but is not on this one: ${remedy}; to start without its data, set the label ruche.volume.affinity=none`,
    );
  }

  #dataPath(name: string): string | undefined {
    return VOLUME_NAME.test(name) ? this.#engines.volumes.dataPath?.(name) : undefined;
  }

  /**
   * Runs one step of a staging operation. It first aborts the previous step, which a former leader may have left
   * running.
   */
  async *#step<T>(
    operationId: string,
    signal: AbortSignal,
    work: (signal: AbortSignal) => AsyncGenerator<Uint8Array, T> | Promise<T>,
  ): AsyncGenerator<Uint8Array, T> {
    const previous = this.#steps.get(operationId);
    previous?.superseded.abort(failed('a newer request has taken over'));
    const ended = Promise.withResolvers<void>();
    const step = { superseded: new AbortController(), ended: ended.promise };
    this.#steps.set(operationId, step);
    const combined = AbortSignal.any([signal, step.superseded.signal]);
    try {
      await previous?.ended;
      combined.throwIfAborted();
      const running = work(combined);
      if (running instanceof Promise) return await running;
      // Count the step as finished on an abort. A generator whose reader is gone never continues, and the abort has
      // killed its program.
      combined.addEventListener('abort', () => ended.resolve());
      return yield* running;
    } finally {
      ended.resolve();
      if (this.#steps.get(operationId) === step) this.#steps.delete(operationId);
    }
  }

  /** Drops the mark of a volume, and removes the volume if the request says so. A host path is never deleted. */
  async #forget(
    { volume: { Name, Labels }, deletesData, isPreview }: ForgetRequest,
    signal: AbortSignal,
  ): Promise<void> {
    const { engine, pool } = this.#engines;
    const found = isHostPath(Name) ? undefined : await engine.findVolume(Name, signal);
    if (
      found !== undefined &&
      Labels[VOLUME_CLAIM_LABEL] !== undefined &&
      found.labels?.[STACK_LABEL] !== Labels[STACK_LABEL]
    )
      throw refused(`volume ${Name} does not belong to the stack ${Labels[STACK_LABEL]}`);
    if (found?.driver === 'local' && Object.keys(found.options).length === 0)
      await recreateDeletedDirectory(this.#engines, Name, found.labels ?? {}, signal);
    if (found !== undefined && deletesData) {
      await removeEndedTasks(this.#engines, Name, signal);
      if (isPreview) await this.copies.deletePreviewVolume(Name, signal);
      else await this.copies.removeVolume(Name, true, signal);
    }
    const directory = this.#dataPath(Name);
    if (pool !== undefined && directory !== undefined) await replaceLostData(pool, directory);
    await this.marks.forget(Name, signal);
  }

  /**
   * Prunes unused volumes as the engine would, but spares the data that the cluster needs, and moves its other data to
   * the trash.
   */
  prune(filters: PruneFilters, signal: AbortSignal): Promise<PruneReport | undefined> {
    return pruneUnprotected(this.#engines.volumes, this, filters, signal);
  }

  async #list(withSizes: boolean, signal: AbortSignal): Promise<NodeVolume[]> {
    const volumes = (await this.#engines.volumes.list(signal)).filter(({ Name }) => !CONTENT_VOLUME.test(Name));
    const sizes = withSizes && volumes.length > 0 ? await this.#measure() : undefined;
    const listed = await Array.fromAsync(
      volumes,
      async ({ Name, Driver, Labels, Options }): Promise<NodeVolume | []> => {
        const mark = Driver === 'local' ? await this.marks.markOf(Name, signal).catch(skipRefusedMark) : undefined;
        if (mark?.Trash !== undefined) return [];
        const [Stack, SizeBytes = -1] = [Labels?.[STACK_LABEL], sizes?.get(Name)];
        const Generation = mark && dataGenerationOf(mark);
        return {
          Name,
          Driver,
          ...(Stack !== undefined && { Stack }),
          ...(SizeBytes >= 0 && { SizeBytes }),
          ...(!isNodeLocal(Driver, Options ?? {}) && { IsShared: true }),
          ...(mark?.IsSuperseded && { IsSuperseded: true }),
          ...(mark && Generation && { Mark: { ID: mark.ID, Generation } }),
        };
      },
    );
    return listed.flat();
  }

  #measure(): Promise<ReadonlyMap<string, number>> {
    if (this.#sizes !== undefined && this.#clock.now() < this.#sizes.expiresAt) return this.#sizes.result;
    const result = this.#engines.volumes
      .usage(AbortSignal.timeout(SIZE_TIMEOUT_MS))
      .then((volumes) => new Map(volumes.map(({ Name, UsageData }) => [Name, Number(UsageData?.Size ?? -1)])))
      .finally(() => {
        sizes.expiresAt = this.#clock.now() + SIZE_CACHE_MS;
      });
    const sizes = { result, expiresAt: Number.POSITIVE_INFINITY };
    this.#sizes = sizes;
    return result;
  }

  /** Yields once when the writers are paused. They stay paused until the input ends, fails or is silent for too long. */
  async *#pause(
    volumes: readonly VolumeReference[],
    heartbeats: Input,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array, void> {
    const writers: ContainerId[] = [];
    for (const volume of volumes) {
      await requireDirectory(this.#engines, volume, signal);
      writers.push(...(await inspectUsers(this.#engines, volume.Name, 'writers', signal)).map(({ Id }) => Id));
    }
    const holder = {};
    try {
      await this.#pauses.pause(holder, writers);
      yield* serveLease(this.#clock, heartbeats, signal);
    } finally {
      await this.#pauses.release(holder);
    }
  }

  /** Runs a reader of a volume's directory, and fails unless every container that can write to it is paused or stopped throughout. */
  async *#readUnused<T>(volume: VolumeReference, signal: AbortSignal, read: Reader<T>): AsyncGenerator<Uint8Array, T> {
    const directory = await requireDirectory(this.#engines, volume, signal);
    const before = await inspectUsers(this.#engines, volume.Name, 'writers', signal);
    const running = before.find(({ State }) => State.Running && !State.Paused);
    if (running !== undefined) throw refused(`${describeContainer(running)} is writing to volume ${volume.Name}`);
    const reading = read(directory);
    const result = reading instanceof Promise ? await reading : yield* reading;
    // A reader may notice a file that changes while it reads that file, but not one that changes before or afterward.
    const writer = findWriter(before, await inspectUsers(this.#engines, volume.Name, 'writers', signal));
    if (writer !== undefined) throw failed(`${describeContainer(writer)} ran while volume ${volume.Name} was copied`);
    return result;
  }

  async *#send(volume: VolumeReference, pass: SyncPass, input: Input, signal: AbortSignal): OperationStream {
    if (pass === 'live') return yield* send(await requireDirectory(this.#engines, volume, signal), pass, input, signal);
    return yield* this.#readStopped(volume, signal, (directory) => send(directory, pass, input, signal));
  }

  /**
   * Runs a reader of a volume's directory for a move, and fails unless every container that can write to it is stopped
   * throughout. A paused writer is not enough, because it would continue on the old copy.
   */
  async *#readStopped<T>(volume: VolumeReference, signal: AbortSignal, read: Reader<T>): AsyncGenerator<Uint8Array, T> {
    await this.requireStopped(volume.Name, signal);
    try {
      return yield* this.#readUnused(volume, signal, read);
    } finally {
      const now = this.#clock.now();
      for (const [name, at] of this.#handovers) if (now - at >= HANDOVER_MS) this.#handovers.delete(name);
      this.#handovers.set(volume.Name, now);
    }
  }
}

/** Returns a container that may have written between two inspections. At the first one, all were paused or stopped. */
function findWriter(
  before: readonly ContainerInspect[],
  after: readonly ContainerInspect[],
): ContainerInspect | undefined {
  const resumed = before.find(
    ({ Id, State }) => State.Paused && !after.some((now) => now.Id === Id && now.State.Paused),
  );
  const started = after.find(({ Id, State }) => {
    const earlier = before.find((container) => container.Id === Id);
    return State.Status !== 'created' && State.StartedAt !== earlier?.State.StartedAt;
  });
  return resumed ?? started;
}
