/**
 * Takes snapshots of volumes in this node's btrfs pool, and serves them to the managers. The volumes of a group belong
 * to services that run together, and their snapshots must show one instant.
 */
import { addAbortListener } from 'node:events';
import { lstat, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { type Clock, messageOf, type Random, RucheError, unreachable, wallTime, withTimeout } from '../base/index.ts';
import { MAX_COMMENT_BYTES } from '../images/tar/index.ts';
import {
  describeVolumes,
  type ExpectedVolume,
  type ReportedSnapshot,
  type SnapshotGroup,
  type SnapshotReason,
  STACK_LABEL,
} from '../model/index.ts';
import { replaceFile, undefinedIfNotFound } from '../os/index.ts';
import { disposeOf } from './copies/deletion.ts';
import { failed, isNestedSubvolume, nestedSubvolume, refused } from './errors.ts';
import { pack } from './host/archive.ts';
import { type HostEngines, removeEndedTasks, requireDirectory } from './host/directories.ts';
import { dataGenerationOf, type VolumeMark } from './host/marks.ts';
import { measure } from './host/rsync.ts';
import type { VolumeHost } from './host/volume-host.ts';
import { hasChangedSince } from './pool/btrfs.ts';
import { initialHolds } from './pool/holds.ts';
import { dataOf, isPooled, subvolumeOf } from './pool/pooled-data.ts';
import type { LocalSnapshot } from './pool/retention.ts';
import { newSnapshotId, type SnapshotStore, type WhilePaused } from './pool/snapshot-store.ts';
import type { VolumePool } from './pool/volume-pool.ts';
import type { ProjectVolumes } from './project/project-volumes.ts';
import { SharedRuns } from './shared-runs.ts';
import { nextAncestry } from './standby/ancestry.ts';
import { serveLease } from './streams.ts';
import type {
  ChainRequest,
  OperationStream,
  SnapshotReadRequest,
  SnapshotRequest,
  Staging,
} from './transport/operations.ts';

/** The longest pause for a snapshot. After this long, the writers resume and the snapshot fails. */
const MAX_PAUSE_MS = 10_000;
const ATTEMPTS = 3;
const TIMELINE_BYTES = 8;
/**
 * The errors of a race with a container that starts or stops during a snapshot. The next attempt is likely to succeed.
 */
const RACE_ERRORS: readonly string[] = ['volume-writers-changed', 'container-not-running', 'container-not-found'];
/**
 * How long a failed snapshot is reported. This is longer than the interval between attempts, so the report disappears
 * only if a snapshot succeeds or no more are attempted.
 */
const FAILURE_REPORT_MS = 15 * 60_000;
/**
 * The file that lists the project's files in a volume. It is beside the data in the subvolume, so each snapshot and
 * clone has it, and no container can reach it.
 */
const PROJECT_STATE = 'project-files';

export interface SnapshotHostOptions {
  readonly engines: HostEngines & { readonly pool: VolumePool };
  readonly host: VolumeHost;
  readonly projects: ProjectVolumes;
  readonly clock: Clock;
  readonly random: Random;
}

/** A volume of a group, as it was found on this node. */
type Member = SnapshotGroup['volumes'][number] &
  Pick<LocalSnapshot, 'subvolume' | 'stack' | 'generation' | 'hostnames'>;

interface OpenCopy extends Disposable {
  /** The directory with the volume's files. */
  readonly directory: string;
  /** The subvolume with the data. It is undefined for a volume in the trash that is not in the btrfs pool. */
  readonly subvolume: string | undefined;
}

/** Takes and serves the snapshots in this node's pool. See docs/design/snapshots.md. */
export class SnapshotHost {
  readonly #options: SnapshotHostOptions;
  readonly #store: SnapshotStore;
  readonly #timeline: string;
  readonly #creations = new SharedRuns<LocalSnapshot[]>();

  constructor(options: SnapshotHostOptions) {
    this.#options = options;
    this.#store = options.engines.pool.snapshots;
    this.#timeline = Buffer.from(options.random.bytes(TIMELINE_BYTES)).toString('hex');
  }

  /** Runs a manager's request. They are documented in `transport/transport.ts`. */
  async *run(request: SnapshotRequest, input: AsyncIterable<Uint8Array>, signal: AbortSignal): OperationStream {
    switch (request.operation) {
      case 'snapshot-take':
        return (await this.take(request.group, request.reason, signal)).map(toReport);
      case 'snapshot-retire':
        return await this.#retire(request.current, request.snapshots, signal);
      case 'snapshot-list':
        return await this.#list(signal);
      case 'snapshot-hold': {
        using held = new DisposableStack();
        for (const id of request.ids) held.use(await this.#open(id, signal));
        return yield* serveLease(this.#options.clock, input, signal);
      }
      case 'snapshot-holders':
        return await this.#store.reconcileHolds(request.holders, this.#options.clock.now());
      case 'snapshot-compare':
        return await this.#compare(request.ids);
      case 'snapshot-measure': {
        using copy = await this.#open(request.id, signal);
        return await measure(copy.directory, signal);
      }
      case 'snapshot-read':
        return yield* this.#read(await this.#open(request.id, signal), request, signal);
      case 'snapshot-read-chain':
        return yield* this.#read(await this.#receive(request, input, signal), { listsProjectFiles: false }, signal);
      case 'snapshot-clone': {
        using copy = await this.#open(request.id, signal);
        return await this.#stage(copy, request, signal);
      }
      case 'snapshot-stage-chain': {
        using copy = await this.#receive(request, input, signal);
        return await this.#stage(copy, request, signal);
      }
      default:
        return unreachable(request);
    }
  }

  /**
   * Takes snapshots that show all volumes of a group at one instant, and returns them in the group's order. It needs no manager. If the
   * reason is `automatic` and no volume has changed, it pauses nothing, and returns the previous snapshots, unless
   * `needsNew` is set.
   *
   * @throws {RucheError} `volume-operation-refused` for a volume outside the pool, or `volume-operation-failed` or
   *   `volume-operation-nested-subvolume`, which also become a problem of the pool.
   */
  async take(
    group: SnapshotGroup,
    reason: SnapshotReason,
    signal: AbortSignal,
    { needsNew = false } = {},
  ): Promise<LocalSnapshot[]> {
    const { projects, clock } = this.#options;
    const names = group.volumes.map(({ volume }) => volume.Name);
    // A release requests a snapshot of the whole group for each service that it has stopped.
    const key = JSON.stringify([
      group.retentionMs,
      group.volumes.map(({ volume, recordId }) => [volume.Name, recordId]),
    ]);
    using shared = reason === 'release' ? this.#creations.request(key) : undefined;
    // Pausing the containers is not enough, because the daemon itself writes to a volume when it updates the files
    // that a deployment has uploaded.
    return await projects.withoutUpdates(names, signal, async () => {
      const members = await Array.fromAsync(group.volumes, (entry) => this.#locate(entry, signal));
      const create = async () => {
        for (const member of members) await this.#saveProjectState(member, signal);
        const mayRenew = reason === 'automatic' && !needsNew;
        const renewed = mayRenew ? await this.#renew(members, group.retentionMs) : undefined;
        return renewed ?? (await retryRaces(() => this.#create(members, reason, group.retentionMs, signal)));
      };
      try {
        const snapshots = await (shared?.run(create) ?? create());
        for (const { subvolume } of members) this.#store.failures.delete(subvolume);
        return snapshots;
      } catch (error) {
        signal.throwIfAborted();
        const message = `the snapshot of ${describeVolumes(names)} has failed: ${messageOf(error)}`;
        const until = clock.now() + FAILURE_REPORT_MS;
        for (const { subvolume } of members) this.#store.failures.set(subvolume, { message, until });
        throw isNestedSubvolume(error) ? nestedSubvolume(message) : failed(message);
      }
    });
  }

  /** Lists the node's snapshots, including the received ones and the volumes in the trash. */
  async #list(signal: AbortSignal): Promise<ReportedSnapshot[]> {
    const { engines, host } = this.#options;
    const snapshots = engines.pool.listSnapshots().map(toReport);
    return [...snapshots, ...(await host.copies.listTrashedVolumes(signal))];
  }

  /** Holds a snapshot or a volume in the trash, until the result is disposed of. */
  async #open(id: string, signal: AbortSignal): Promise<OpenCopy> {
    const { engines, host } = this.#options;
    using held = new DisposableStack();
    const trashed = held.use(host.copies.openTrashedVolume(id));
    const directory =
      trashed === undefined
        ? dataOf(held.use(await this.#store.open(id)).path)
        : await requireDirectory(engines, { Name: trashed.name, Labels: {} }, signal);
    const subvolume = trashed === undefined ? dirname(directory) : await subvolumeOf(directory);
    const hold = held.move();
    return { directory, subvolume, [Symbol.dispose]: () => hold.dispose() };
  }

  /** Receives the streams of a continuous backup. The result is like any other snapshot, until it is disposed of. */
  async #receive(request: ChainRequest, input: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<OpenCopy> {
    const { pool } = this.#options.engines;
    if (!pool.isSupported) throw refused('a continuous backup needs btrfs; install btrfs-progs, or choose an archive');
    using admitted = await pool.admitStream(request.sizeBytes, input, signal);
    using held = new DisposableStack();
    const { subvolume } = held.use(await pool.inbox.receiveChain(request.names, admitted.input, admitted.signal));
    await requireSafeLayout(subvolume);
    const hold = held.move();
    return { directory: dataOf(subvolume), subvolume, [Symbol.dispose]: () => hold.dispose() };
  }

  #retire(current: ExpectedVolume, group: SnapshotGroup, signal: AbortSignal): Promise<void> {
    const { engines, host } = this.#options;
    let isSnapshotted = false;
    const save = async (mark: VolumeMark) => {
      // This fails while any container could still write to the volume.
      await removeEndedTasks(engines, current.Name, signal);
      const directory = await requireDirectory(engines, { Name: current.Name, Labels: {} }, signal);
      if (!(await isPooled(directory))) return await host.copies.trashSuperseded(mark, signal);
      for (const { id } of await this.take(group, 'superseded', signal)) await host.copies.trashSnapshot(id);
      isSnapshotted = true;
    };
    const remove = async () => {
      if (isSnapshotted) await disposeOf('snapshotted', () => engines.volumes.remove(current.Name));
    };
    return host.marks.retire(current, { save, remove }, signal);
  }

  async #locate(entry: SnapshotGroup['volumes'][number], signal: AbortSignal): Promise<Member> {
    const { engines, host } = this.#options;
    const { Name } = entry.volume;
    const subvolume = await subvolumeOf(await requireDirectory(engines, entry.volume, signal));
    if (subvolume === undefined) throw refused(`volume ${Name} is not in storage with snapshots yet`);
    const stack = (await engines.engine.findVolume(Name, signal))?.labels?.[STACK_LABEL];
    const mark = await host.marks.markOf(Name, signal);
    const generation = mark?.ID === entry.recordId ? dataGenerationOf(mark) : undefined;
    const hostnames = mark?.ID === entry.recordId ? mark.Hostnames : undefined;
    return {
      ...entry,
      subvolume,
      ...(stack !== undefined && { stack }),
      ...(generation !== undefined && { generation }),
      ...(hostnames !== undefined && { hostnames }),
    };
  }

  async #saveProjectState({ volume, hasUntracked, subvolume }: Member, signal: AbortSignal): Promise<void> {
    const state = await buffer(this.#options.projects.archivePrefix(volume, hasUntracked, signal));
    // An unnecessary write would count as a change of the volume.
    if (!state.equals(await readProjectState(subvolume))) await replaceFile(join(subvolume, PROJECT_STATE), state);
  }

  /** Extends the life of the newest snapshots and returns them, if they were taken together and still have the current data. */
  async #renew(members: readonly Member[], retentionMs: number): Promise<LocalSnapshot[] | undefined> {
    const history = this.#store
      .list()
      .filter(({ trashedAt }) => trashedAt === undefined)
      .sort((a, b) => b.takenAt - a.takenAt);
    const newest = members.flatMap(
      ({ subvolume, recordId }) =>
        history.find((one) => one.subvolume === subvolume && one.recordId === recordId) ?? [],
    );
    if (newest.length < members.length || new Set(newest.map(({ takenAt }) => takenAt)).size > 1) return undefined;
    const now = wallTime(this.#options.clock);
    // The pool may be about to delete an expired one.
    if (newest.some(({ expiresAt }) => expiresAt <= now)) return undefined;
    if (await this.#hasChanged(newest)) return undefined;
    return await Array.fromAsync(newest, ({ id }) => this.#store.renew(id, now, now + retentionMs));
  }

  /** A snapshot that is gone proves nothing, so its volume counts as changed. */
  async #compare(ids: readonly string[]): Promise<boolean> {
    const snapshots = this.#store.list().filter(({ id }) => ids.includes(id));
    return snapshots.length < ids.length || (await this.#hasChanged(snapshots));
  }

  async #hasChanged(snapshots: readonly LocalSnapshot[]): Promise<boolean> {
    await this.#options.engines.pool.flush();
    for (const snapshot of snapshots)
      if (await hasChangedSince(snapshot.subvolume, this.#store.pathOf(snapshot))) return true;
    return false;
  }

  async #create(
    members: readonly Member[],
    reason: SnapshotReason,
    retentionMs: number,
    signal: AbortSignal,
  ): Promise<LocalSnapshot[]> {
    const { host, clock, random } = this.#options;
    const names = members.map(({ volume }) => volume.Name);
    const snapshots = members.map(({ volume, hasUntracked: _saved, ...origin }) => {
      const { recordId, generation } = origin;
      const ancestry = generation && nextAncestry(this.#store.list(), { recordId, generation }, this.#timeline);
      const identity = { id: newSnapshotId(random), volume: volume.Name, ...(ancestry && { ancestry }) };
      return { ...origin, ...identity, reason, holds: initialHolds(reason) };
    });
    const whilePaused: WhilePaused = async (work) => {
      // Flush before the pause. A snapshot waits until all dirty data is written, and the tasks need not be paused for
      // most of that.
      await this.#options.engines.pool.flush();
      const deadline = { timeoutMs: MAX_PAUSE_MS, what: 'writing to the volume pool', signal };
      const takenAt = await host.whilePaused(
        names,
        async () => {
          await withTimeout(clock, deadline, work);
          return wallTime(clock);
        },
        signal,
      );
      return { takenAt, unchangedUntil: takenAt, expiresAt: takenAt + retentionMs };
    };
    return await this.#store.take(snapshots, whilePaused, signal);
  }

  /** Yields an archive of a copy, and disposes of that. */
  async *#read(
    opened: OpenCopy,
    request: Omit<SnapshotReadRequest, 'id'>,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array, string | undefined> {
    using copy = opened;
    // Also release the hold on an abort, because a generator whose reader is gone never continues.
    using _listener = addAbortListener(signal, () => copy[Symbol.dispose]());
    const state = await readProjectState(copy.subvolume);
    if (request.listsProjectFiles && state.length > 0) yield state;
    return yield* pack(copy.directory, signal, request);
  }

  async #stage({ directory, subvolume }: OpenCopy, staging: Staging, signal: AbortSignal): Promise<string> {
    const { host, projects } = this.#options;
    if (subvolume === undefined) return await host.stageDirectory(staging, directory, signal);
    const receipt = staging.volume.IsPooled
      ? await host.stageClone(staging, subvolume, signal)
      : await host.stageDirectory(staging, directory, signal);
    await projects.noteRestored(staging.volume.Name, receipt, await readProjectState(subvolume));
    return receipt;
  }
}

/**
 * Checks a subvolume from another node. Ruche opens these two names outside any jail, and a clone's `data` is mounted into containers.
 *
 * @throws {RucheError} `volume-operation-refused` if one of them is a link, or anything else that a volume would not have.
 */
export async function requireSafeLayout(subvolume: string): Promise<void> {
  const [data, state] = await Promise.all(
    [dataOf(subvolume), join(subvolume, PROJECT_STATE)].map((path) => lstat(path).catch(undefinedIfNotFound)),
  );
  const isStateSafe = state === undefined || (state.isFile() && state.size <= MAX_COMMENT_BYTES);
  if (!data?.isDirectory() || !isStateSafe) throw refused('the stream does not contain a volume');
}

async function retryRaces<T>(work: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work();
    } catch (error) {
      const isRace = error instanceof RucheError && RACE_ERRORS.includes(error.code);
      if (!isRace || attempt === ATTEMPTS) throw error;
    }
  }
}

/**
 * Reads the listing of the project's files that is stored in a subvolume. The result is empty for a volume that is not
 * a project directory.
 */
async function readProjectState(subvolume: string | undefined): Promise<Buffer> {
  if (subvolume === undefined) return Buffer.alloc(0);
  return (await readFile(join(subvolume, PROJECT_STATE)).catch(undefinedIfNotFound)) ?? Buffer.alloc(0);
}

function toReport(snapshot: LocalSnapshot): ReportedSnapshot {
  const { subvolume: _path, holds: _holds, isFormerStandby: _former, trashStart: _start, ...rest } = snapshot;
  const { ancestry: _ancestry, isSuspect: _suspect, difference: _difference, ...reported } = rest;
  return reported;
}
