/**
 * Lets a manager stream the data of volumes from and to any node, on either engine. It knows nothing about backups.
 *
 * To replace a volume, fill a staged one with `stage` and `verify`, or from another node with `sync`, and then call
 * `swap`. `src/control/volumes/holds` keeps the tasks stopped for that. `host/archive.ts` describes what a copy
 * preserves.
 *
 * - A stream is complete or it throws. Streams have back pressure, and they start when they are first read.
 * - Aborting the signal cancels the work on the node. The caller sets the deadlines, for example with `withStallTimeout`.
 * - The result of a node is validated, and its error messages are sanitized. Its bytes are as untrusted as the volume.
 * - Methods throw `volume-node-unreachable`, which is retryable and leaves the outcome unknown, or `volume-node-failed`.
 *
 * To add an operation, extend `VolumeRequest` and `resultSchemas`, implement it in `VolumeHost`, and add a method here.
 *
 * A group is a set of services that must run on one node, with their volumes there. A volume record is the entry in the
 * cluster's store that tracks which node has the current data of a volume. Its generation is a number that rises whenever
 * that data is moved or replaced. A mark is a small file in which a node notes the record and the generation of one of
 * its volumes.
 */

import { once } from 'node:events';
import { type Duplex, PassThrough, Readable } from 'node:stream';
import { type Clock, messageOf, RucheError, sanitizeLine, sleep } from '../../base/index.ts';
import { volumeTransfer } from '../../contract/index.ts';
import type { FetchObstacle, Retirement } from '../../control/index.ts';
import {
  type ContainerId,
  type CopyReview,
  type ExpectedVolume,
  equalCanonical,
  type FileComparison,
  type FileComparisonRequest,
  type FileVersions,
  findViolation,
  type LoginAttempt,
  type LoginResult,
  type Node,
  type NodeId,
  nameOf,
  parseServer,
  type ReportedSnapshot,
  type SnapshotGroup,
  type SnapshotHolder,
  type SnapshotReason,
  type StandbyInventory,
  type VolumeCheck,
  type VolumeReference,
} from '../../model/index.ts';
import { connectToNode } from '../../rpc/index.ts';
import { failed, volumeDataError } from '../errors.ts';
import { QUOTED_PATH_CHARACTERS } from '../host/archive.ts';
import type { FileListing } from '../project/file-set.ts';
import { counted, resultOf } from '../streams.ts';
import {
  type AdoptionRequest,
  type ChainRequest,
  type CommitRequest,
  type CommitResponse,
  type ComparisonRequest,
  type DatabaseSearch,
  type LoadRequest,
  type NodeRequest,
  type NodeVolume,
  type OperationStream,
  PAUSE_LEASE_MS,
  type PasswordPlan,
  type ProofRequest,
  type ReadOptions,
  type RevertRequest,
  type RunOperation,
  resultSchemas,
  type SnapshotReadRequest,
  type Staging,
  type StoppedDumpPlan,
  type StreamRequest,
  type SwapRequest,
  type SwapResponse,
  type SyncRequest,
  type SyncResponse,
  type SyncSnapshot,
  type TakeRequest,
  type TaskPreview,
  type UpgradePlan,
  type VolumeResults,
} from './operations.ts';
import { callOperation } from './wire.ts';

type Bytes = AsyncIterable<Uint8Array>;
/** A tar archive. Its result is the start of a path that it lacks, which requires the option `omitsLongPaths`. */
type Archive = AsyncGenerator<Uint8Array, string | undefined>;

/** How often a connection to a node is tried. After an election, a node needs a few seconds to open a new session. */
const CONNECT_ATTEMPTS = 10;
const CONNECT_RETRY_MS = 1_000;
/** The most volumes in one check. This keeps a request below the size limit of a message. */
const MAX_VOLUMES_PER_CHECK = 100;
const RELAY_QUEUE_CHUNKS = 2;
const HEARTBEAT_MS = PAUSE_LEASE_MS / 6;

export interface TransportOptions {
  readonly clock: Clock;
  readonly selfId: () => NodeId | undefined;
  readonly runLocally: RunOperation;
  readonly findNode: (id: NodeId) => Node | undefined;
  readonly openTunnel: (node: Node, signal: AbortSignal) => Promise<Duplex>;
}

export class VolumeTransport {
  readonly #options: TransportOptions;

  constructor(options: TransportOptions) {
    this.#options = options;
  }

  /** Lists a node's volumes. Sizes can be a few seconds old, and only plain local volumes have one. */
  async list(nodeId: NodeId, withSizes: boolean, signal: AbortSignal): Promise<NodeVolume[]> {
    const volumes = await this.#result(nodeId, { operation: 'list', withSizes }, signal);
    return volumes.map(({ Name, Driver, Stack, SizeBytes, IsShared, IsSuperseded, Mark }) => ({
      Name: sanitizeLine(Name),
      Driver: sanitizeLine(Driver),
      ...(Stack !== undefined && { Stack: sanitizeLine(Stack) }),
      ...(SizeBytes !== undefined && { SizeBytes }),
      ...(IsShared && { IsShared }),
      ...(IsSuperseded && { IsSuperseded }),
      ...(Mark && { Mark: { ID: Mark.ID, Generation: Mark.Generation } }),
    }));
  }

  /**
   * Returns, for each expected volume in order, whether the node has that data, is missing it, or has another generation.
   */
  async check(nodeId: NodeId, expectedVolumes: readonly ExpectedVolume[], signal: AbortSignal): Promise<VolumeCheck[]> {
    const checks: VolumeCheck[] = [];
    for (let at = 0; at < expectedVolumes.length; at += MAX_VOLUMES_PER_CHECK) {
      const volumes = expectedVolumes.slice(at, at + MAX_VOLUMES_PER_CHECK);
      const found = await this.#result(nodeId, { operation: 'check', volumes }, signal);
      if (found.length !== volumes.length) throw this.#invalidResult(nodeId);
      checks.push(...found);
    }
    return checks;
  }

  /** Has a node mark its copies of these volumes as outdated. */
  async supersede(nodeId: NodeId, expectedVolumes: readonly ExpectedVolume[], signal: AbortSignal): Promise<void> {
    for (const expectedVolume of expectedVolumes)
      await resultOf(this.#call(nodeId, { operation: 'supersede', volumes: [expectedVolume] }, signal));
  }

  /** Has a node move its superseded volume to the trash. It leaves any other data of that name alone. */
  async retire({ nodeId, ...request }: Retirement, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'snapshot-retire', ...request }, signal));
  }

  /** Returns those of some host paths that a node has. */
  async findPaths(
    nodeId: NodeId,
    paths: readonly string[],
    signal: AbortSignal,
  ): Promise<Array<{ Name: string; IsEmpty: boolean }>> {
    const states = await Array.fromAsync(paths, (path) => this.#result(nodeId, { operation: 'probe', path }, signal));
    return paths.flatMap((Name, at) => (states[at] === 'missing' ? [] : { Name, IsEmpty: states[at] === 'empty' }));
  }

  /** Returns the data directories of databases in a volume or a host path, and the servers that have written them. */
  async findDatabases(nodeId: NodeId, search: DatabaseSearch, signal: AbortSignal) {
    return parseDatabases(await this.#result(nodeId, { operation: 'find-databases', ...search }, signal));
  }

  /** Tries a login to the database server in a container. */
  tryLogin(nodeId: NodeId, containerId: string, attempt: LoginAttempt, signal: AbortSignal): Promise<LoginResult> {
    return this.#result(nodeId, { operation: 'try-login', containerId }, signal, jsonInput(attempt));
  }

  /** Reports whether a file of a volume has changed since a time of day, in milliseconds since the epoch. */
  hasChangedSince(nodeId: NodeId, volume: VolumeReference, sinceMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#result(nodeId, { operation: 'find-changes', volume, sinceMs }, signal);
  }

  /** Like `hasChangedSince`, but it ignores the `chown -R` with which many entrypoints start. */
  hasWritesSince(nodeId: NodeId, volume: VolumeReference, sinceMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#result(nodeId, { operation: 'find-changes', volume, sinceMs, ignoresAttributes: true }, signal);
  }

  /** Sets passwords in the data of an operation, which no task may be using. It can be repeated. */
  async setPasswords(nodeId: NodeId, operationId: string, plan: PasswordPlan, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'set-passwords', operationId }, signal, jsonInput(plan)));
  }

  /** Prepares the staged volume of an upgrade, while the old server runs in a container. */
  rehearseUpgrade(
    nodeId: NodeId,
    request: { readonly operationId: string; readonly containerId: ContainerId },
    plan: UpgradePlan,
    signal: AbortSignal,
  ): Promise<VolumeResults['upgrade-rehearse']> {
    return this.#result(nodeId, { operation: 'upgrade-rehearse', ...request }, signal, jsonInput(plan));
  }

  /** Copies the data into that volume, and yields the progress. It can be repeated. */
  upgrade(nodeId: NodeId, operationId: string, plan: UpgradePlan, signal: AbortSignal): OperationStream {
    return this.#call(nodeId, { operation: 'upgrade-copy', operationId }, signal, jsonInput(plan));
  }

  /** Returns the highest hard limit that a node allows, for each ulimit that has a known one. */
  async ulimitCeilings(nodeId: NodeId, signal: AbortSignal): Promise<Record<string, number>> {
    const limits = await this.#result(nodeId, { operation: 'ulimits' }, signal);
    return Object.fromEntries(limits.map(({ name, ceiling }) => [name, ceiling]));
  }

  /**
   * Has a node find the files that an update of a project directory would overwrite. The file listings are sent as a
   * stream, because they can be larger than a request.
   */
  compareFiles(
    nodeId: NodeId,
    request: FileComparisonRequest,
    listings: FileVersions<FileListing>,
    signal: AbortSignal,
  ): Promise<FileComparison> {
    return this.#result(nodeId, { operation: 'compare-files', ...request }, signal, jsonInput(listings));
  }

  /**
   * Has a node move the data of a container's anonymous volume into a named volume. Returns whether the container has
   * an anonymous volume at that path.
   */
  adoptAnonymous(nodeId: NodeId, request: AdoptionRequest, signal: AbortSignal): Promise<boolean> {
    return this.#result(nodeId, { operation: 'adopt', ...request }, signal);
  }

  /** Has a node drop the mark of a volume, and optionally move the volume to the trash. It succeeds if there is neither. */
  async forget(nodeId: NodeId, volume: VolumeReference, deletesData: boolean, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'forget', volume, deletesData }, signal));
  }

  /** Has a node delete a preview's volume with its snapshots. It does not go to the trash. */
  async deletePreviewVolume(nodeId: NodeId, volume: VolumeReference, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'forget', volume, deletesData: true, isPreview: true }, signal));
  }

  /** Returns the IDs of the records of which a node has a snapshot, or a volume in the trash. */
  listCopyRecords(nodeId: NodeId, signal: AbortSignal): Promise<string[]> {
    return this.#result(nodeId, { operation: 'copy-records' }, signal);
  }

  /** Tells a node the state of the volume records of which it has copies, so that it can expire its trash. */
  async reviewCopies(nodeId: NodeId, review: CopyReview, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'copy-review' }, signal, jsonInput(review)));
  }

  /** Has a node delete copies that are in its trash. Returns the IDs of those that remain. */
  purgeCopies(nodeId: NodeId, ids: readonly string[], signal: AbortSignal): Promise<string[]> {
    return this.#result(nodeId, { operation: 'copy-purge' }, signal, jsonInput(ids));
  }

  /**
   * Pauses every container that can write to the volumes. Resolves with a function that resumes them, which may be called more than
   * once. They also resume if the signal aborts, if the node loses this manager, and when the node's daemon restarts.
   */
  pause(nodeId: NodeId, volumes: readonly VolumeReference[], signal: AbortSignal): Promise<() => Promise<void>> {
    return this.#lease(nodeId, { operation: 'pause', volumes }, signal);
  }

  async #lease(nodeId: NodeId, request: NodeRequest, signal: AbortSignal): Promise<() => Promise<void>> {
    const { clock } = this.#options;
    const released = new AbortController();
    const ended = AbortSignal.any([signal, released.signal]);
    async function* heartbeats() {
      while (!ended.aborted) {
        yield new Uint8Array(1);
        await sleep(clock, HEARTBEAT_MS, ended);
      }
    }
    const call = this.#call(nodeId, request, signal, heartbeats());
    await call.next().catch((error: unknown) => {
      released.abort();
      throw error;
    });
    const outcome = Promise.allSettled([resultOf(call)]);
    return async () => {
      released.abort();
      const [resumed] = await outcome;
      if (resumed.status === 'rejected') throw resumed.reason;
    };
  }

  /** Streams a tar archive of a volume. It throws unless every container that can write to it is paused or stopped throughout. */
  read(nodeId: NodeId, volume: VolumeReference, signal: AbortSignal, options?: ReadOptions): Archive {
    return this.#archive(nodeId, { operation: 'read', volume, ...options }, signal);
  }

  /**
   * Has a node take snapshots that show all volumes of a group at one instant. They are returned in the group's order.
   */
  async takeSnapshots(
    nodeId: NodeId,
    group: SnapshotGroup,
    reason: SnapshotReason,
    signal: AbortSignal,
  ): Promise<ReportedSnapshot[]> {
    const taken = await this.#result(nodeId, { operation: 'snapshot-take', group, reason }, signal);
    const expected = group.volumes.map(({ volume, recordId }) => [volume.Name, recordId]);
    const actual = taken.map(({ volume, recordId }) => [volume, recordId]);
    if (!equalCanonical(actual, expected)) throw this.#invalidResult(nodeId);
    return taken;
  }

  /** Lists the snapshots in a node's pool, and the volumes in its trash. The caller must compare their names and records with the store. */
  listSnapshots(nodeId: NodeId, signal: AbortSignal): Promise<ReportedSnapshot[]> {
    return this.#result(nodeId, { operation: 'snapshot-list', includesCopies: true }, signal);
  }

  /**
   * Keeps a node from deleting snapshots until the result is disposed of. The hold is also released if the node loses
   * its connection to this manager.
   */
  async holdSnapshots(nodeId: NodeId, ids: readonly string[], signal: AbortSignal): Promise<Disposable> {
    const released = new AbortController();
    if (ids.length > 0)
      await this.#lease(nodeId, { operation: 'snapshot-hold', ids }, AbortSignal.any([signal, released.signal]));
    return { [Symbol.dispose]: () => released.abort(failed('the snapshots were released')) };
  }

  /**
   * Sends a node the complete list of the stored objects that need its snapshots. The node holds these snapshots
   * durably, and eventually releases those that the list omits.
   */
  async sendHolders(nodeId: NodeId, holders: readonly SnapshotHolder[], signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'snapshot-holders', holders }, signal));
  }

  /** Reports whether the volume of any of these snapshots has changed since that was taken. */
  compareSnapshots(nodeId: NodeId, ids: readonly string[], signal: AbortSignal): Promise<boolean> {
    return this.#result(nodeId, { operation: 'snapshot-compare', ids }, signal);
  }

  /** Returns the disk usage of a local snapshot in bytes. */
  measureSnapshot(nodeId: NodeId, id: string, signal: AbortSignal): Promise<number> {
    return this.#result(nodeId, { operation: 'snapshot-measure', id }, signal);
  }

  /** Streams a tar archive of a local snapshot. A restore needs `listsProjectFiles`; see `project/archived-state.ts`. */
  readSnapshot(nodeId: NodeId, request: SnapshotReadRequest, signal: AbortSignal): Archive {
    return this.#archive(nodeId, { operation: 'snapshot-read', ...request }, signal);
  }

  /** Stages a clone of a snapshot in the same pool, and returns the receipt for `swap`. */
  cloneSnapshot(nodeId: NodeId, id: string, staging: Staging, signal: AbortSignal): Promise<string> {
    return this.#result(nodeId, { operation: 'snapshot-clone', id, ...staging }, signal);
  }

  /** Streams a local snapshot in the format of `btrfs send`, in full or as its differences from a parent. */
  sendSnapshot(nodeId: NodeId, id: string, parentId: string | undefined, signal: AbortSignal): Bytes {
    return this.#call(nodeId, { operation: 'standby-send', id, ...(parentId && { parentId }) }, signal);
  }

  /** Has a node receive the streams of a continuous backup, and stage the result. Returns the receipt for `swap`. */
  stageChain(nodeId: NodeId, request: ChainRequest & Staging, streams: Bytes, signal: AbortSignal): Promise<string> {
    return this.#result(nodeId, { operation: 'snapshot-stage-chain', ...request }, signal, streams);
  }

  /** Has a node receive the streams of a continuous backup, and streams a tar archive of the result. */
  readChain(nodeId: NodeId, request: ChainRequest, streams: Bytes, signal: AbortSignal): Bytes {
    return this.#call(nodeId, { operation: 'snapshot-read-chain', ...request }, signal, streams);
  }

  /** Returns what a standby has of some volumes. Read it with `findCompleteCopy` or `standbyReport`. */
  describeStandby(nodeId: NodeId, recordIds: readonly string[], signal: AbortSignal): Promise<StandbyInventory> {
    return this.#result(nodeId, { operation: 'standby-describe', recordIds }, signal);
  }

  /**
   * Has a primary check that its volumes descend from the copies on their standby. No task starts with a volume that
   * has diverged.
   */
  async proveAncestry(nodeId: NodeId, { volumes, copies }: ProofRequest, signal: AbortSignal): Promise<void> {
    for (let at = 0; at < volumes.length; at += MAX_VOLUMES_PER_CHECK) {
      const part = volumes.slice(at, at + MAX_VOLUMES_PER_CHECK);
      const ofPart = copies.filter((copy) => part.some(({ recordId }) => recordId === copy.recordId));
      await resultOf(this.#call(nodeId, { operation: 'standby-prove', volumes: part, copies: ofPart }, signal));
    }
  }

  /** Has a primary take and hold the snapshots of a sync. They are in the order of the volumes. See `StandbyLedger.take`. */
  takeForStandby(nodeId: NodeId, request: TakeRequest, signal: AbortSignal): Promise<SyncSnapshot[]> {
    return this.#result(nodeId, { operation: 'standby-take', ...request }, signal);
  }

  /**
   * Relays the stream of a snapshot from a primary to its standby, which has it durably when this resolves.
   *
   * @param onBytes Receives the size of each chunk.
   */
  async relaySnapshot(
    { from, to }: { readonly from: NodeId; readonly to: NodeId },
    request: StreamRequest,
    onBytes: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const stream = this.sendSnapshot(from, request.id, request.parentId, signal);
    await resultOf(this.#call(to, { operation: 'standby-receive', ...request }, signal, counted(stream, onBytes)));
  }

  /** Relays the checksums of a snapshot from a primary to its standby. The standby reports a mismatch in its inventory. */
  async compareSnapshot(
    { from, to }: { readonly from: NodeId; readonly to: NodeId },
    request: ComparisonRequest,
    signal: AbortSignal,
  ): Promise<void> {
    const listing = this.#call(from, { operation: 'standby-checksums', id: request.id }, signal);
    await resultOf(this.#call(to, { operation: 'standby-compare', ...request }, signal, listing));
  }

  /** Completes a sync: the standby makes the received snapshots its complete copy, in one durable write. */
  commitStandby(nodeId: NodeId, request: CommitRequest, signal: AbortSignal): Promise<CommitResponse> {
    return this.#result(nodeId, { operation: 'standby-commit', ...request }, signal);
  }

  /** Streams the output of a shell command in a container. It throws at the end unless there was output and the exit code is 0. */
  async *dump(
    nodeId: NodeId,
    dump: { readonly containerId: string; readonly command: string },
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array, void> {
    yield* this.#call(nodeId, { operation: 'dump', ...dump }, signal);
  }

  /**
   * Streams the dump of a service that is scaled to zero.
   *
   * @param volumes The names of the replica's volumes and host paths.
   * @param plan Must throw unless the service is still stopped. Any task that starts later cancels the dump.
   * @returns The time of day at which the node had stopped the server again, in milliseconds on its own clock.
   */
  async *dumpStopped(
    nodeId: NodeId,
    volumes: readonly string[],
    plan: () => StoppedDumpPlan,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array, number> {
    const accepted = Promise.withResolvers<void>();
    async function* input() {
      await accepted.promise;
      yield* jsonInput(plan());
    }
    const output = this.#call(nodeId, { operation: 'dump-stopped', volumes }, signal, input());
    await output.next().finally(accepted.resolve);
    return this.#validate('dump-stopped', nodeId, yield* output);
  }

  /** Passes a dump to a shell command in a container. It throws unless the command reads all of it and succeeds. */
  async load(nodeId: NodeId, request: LoadRequest, dump: Bytes, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'load', ...request }, signal, dump));
  }

  /** Stages an empty volume with room for `sizeBytes`, and returns the receipt for `swap`. */
  stageEmpty(nodeId: NodeId, staging: Staging, sizeBytes: number, signal: AbortSignal): Promise<string> {
    return this.#result(nodeId, { operation: 'stage-empty', sizeBytes, ...staging }, signal);
  }

  /** Undoes a swap, and deletes what the volumes have now. After an error, repeat the call. Afterward, call `discard`. */
  async revert(nodeId: NodeId, request: RevertRequest, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'revert', ...request }, signal));
  }

  /** Unpacks an archive beside a volume, which need not exist and may be in use. The node refuses if it has less than `sizeBytes` of space. */
  async stage(nodeId: NodeId, staging: Staging, sizeBytes: number, archive: Bytes, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'stage', sizeBytes, ...staging }, signal, archive));
  }

  /**
   * Unpacks a user's archive beside a volume. The node checks that the archive is complete, and returns the receipt for
   * `swap`.
   */
  stageImport(
    nodeId: NodeId,
    staging: Staging,
    sizeBytes: number,
    archive: Bytes,
    signal: AbortSignal,
  ): Promise<string> {
    return this.#result(nodeId, { operation: 'import', sizeBytes, ...staging }, signal, archive);
  }

  /** Compares the staged files with an archive, and returns the receipt for `swap`. */
  verify(nodeId: NodeId, staging: Staging, archive: Bytes, signal: AbortSignal): Promise<string> {
    return this.#result(nodeId, { operation: 'verify', ...staging }, signal, archive);
  }

  /** Returns the disk usage of a volume in bytes. */
  measure(nodeId: NodeId, volume: VolumeReference, signal: AbortSignal): Promise<number> {
    return this.#result(nodeId, { operation: 'measure', volume }, signal);
  }

  /** Returns a digest of the contents of a volume's files. It throws unless every container that can write to it is stopped throughout. */
  digest(nodeId: NodeId, volume: VolumeReference, signal: AbortSignal): Promise<string> {
    return this.#result(nodeId, { operation: 'digest', volume }, signal);
  }

  /** Returns a digest of the contents of a staged volume's files. */
  digestStaged(nodeId: NodeId, staging: Staging, signal: AbortSignal): Promise<string> {
    return this.#result(nodeId, { operation: 'digest-staged', ...staging }, signal);
  }

  /** Has a node get the image of a future task. It throws if the node could not start that task. */
  async prepare(nodeId: NodeId, task: TaskPreview, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'prepare', task }, signal));
  }

  /** Like `prepare`, but it returns what keeps the task from starting, so that the caller can tell whether to retry. */
  async fetch(nodeId: NodeId, task: TaskPreview, signal: AbortSignal): Promise<FetchObstacle | undefined> {
    const { message, isTemporary } = Object(await resultOf(this.#call(nodeId, { operation: 'fetch', task }, signal)));
    return typeof message === 'string' ? { message, isTemporary: isTemporary === true } : undefined;
  }

  /**
   * Runs one pass of rsync from a volume on one node to its staged volume on another, and relays the bytes between them.
   *
   * @param onBytes Receives the size of each chunk, in either direction.
   */
  async sync(
    { from, to }: { readonly from: NodeId; readonly to: NodeId },
    request: SyncRequest,
    onBytes: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<SyncResponse> {
    const ended = new AbortController();
    const inner = AbortSignal.any([signal, ended.signal]);
    // In object mode, a stream passes its chunks on without copying them into one.
    const queue = () => new PassThrough({ objectMode: true, highWaterMark: RELAY_QUEUE_CHUNKS });
    const [toSender, toReceiver] = [queue(), queue()];
    // An end that fails leaves the other's input open, so that the first error is the cause and not its effect.
    const relay = async (call: OperationStream, destination: PassThrough) => {
      try {
        for (let next = await call.next(); ; next = await call.next()) {
          if (next.done) return next.value;
          onBytes(next.value.length);
          if (!destination.write(next.value)) await once(destination, 'drain', { signal: inner });
        }
      } finally {
        await call.return(undefined);
      }
    };
    const { volume, pass } = request;
    const sending = relay(this.#call(from, { operation: 'send', volume, pass }, inner, toSender), toReceiver);
    const receiving = relay(this.#call(to, { operation: 'receive', ...request }, inner, toReceiver), toSender);
    try {
      const [hasSent, result] = await Promise.all([
        sending.then((value) => {
          toReceiver.end();
          return value;
        }),
        receiving,
      ]);
      if (hasSent !== true)
        throw volumeDataError('volume-node-failed', { node: this.#nameOf(from), reason: 'rsync has failed' });
      const response = this.#validate('receive', to, result);
      return 'difference' in response ? { difference: sanitizeLine(response.difference) } : response;
    } finally {
      ended.abort(failed('the transfer has ended'));
      for (const stream of [toSender, toReceiver]) stream.destroy();
    }
  }

  /**
   * Replaces the data of volumes with the staged data, and moves the old data to the trash. No container may be running with them.
   * After a refusal, nothing has changed. After an error, repeat the call until it has a result.
   */
  swap(nodeId: NodeId, request: SwapRequest, signal: AbortSignal): Promise<SwapResponse> {
    return this.#result(nodeId, { operation: 'swap', ...request }, signal);
  }

  /** Deletes staged data, if there is any. */
  async discard(nodeId: NodeId, staging: Staging, signal: AbortSignal): Promise<void> {
    await resultOf(this.#call(nodeId, { operation: 'discard', ...staging }, signal));
  }

  async *#archive(nodeId: NodeId, request: NodeRequest, signal: AbortSignal): Archive {
    const omittedPath = yield* this.#call(nodeId, request, signal);
    return typeof omittedPath === 'string' ? sanitizeLine(omittedPath.slice(0, QUOTED_PATH_CHARACTERS)) : undefined;
  }

  async #result<Name extends keyof VolumeResults>(
    nodeId: NodeId,
    request: NodeRequest & { readonly operation: Name },
    signal: AbortSignal,
    input?: Bytes,
  ): Promise<VolumeResults[Name]> {
    return this.#validate<Name>(request.operation, nodeId, await resultOf(this.#call(nodeId, request, signal, input)));
  }

  #validate<Name extends keyof VolumeResults>(operation: Name, nodeId: NodeId, result: unknown): VolumeResults[Name] {
    if (findViolation(resultSchemas[operation], result) !== undefined) throw this.#invalidResult(nodeId);
    return result as VolumeResults[Name];
  }

  #invalidResult(nodeId: NodeId): Error {
    return volumeDataError('volume-node-failed', { node: this.#nameOf(nodeId), reason: 'the result is invalid' });
  }

  async *#call(nodeId: NodeId, request: NodeRequest, signal: AbortSignal, input: Bytes = noInput()): OperationStream {
    const { selfId, runLocally } = this.#options;
    const node = this.#nameOf(nodeId);
    const lost = (cause: unknown) =>
      volumeDataError('volume-node-unreachable', { node, reason: sanitizeLine(messageOf(cause)), cause });
    try {
      if (nodeId === selfId()) return yield* runLocally(request, input, signal);
      const connection = await this.#connect(nodeId, signal).catch((cause: unknown) => Promise.reject(lost(cause)));
      return yield* callOperation(connection, [request, input, signal], lost);
    } catch (error) {
      signal.throwIfAborted();
      const isOfNode = error instanceof RucheError && error.code.startsWith('volume-operation-');
      throw isOfNode ? volumeDataError('volume-node-failed', { node, reason: error.message, cause: error }) : error;
    }
  }

  async #connect(nodeId: NodeId, signal: AbortSignal): Promise<Duplex> {
    const { clock, findNode, openTunnel } = this.#options;
    for (let attempt = 1; ; attempt++) {
      const node = findNode(nodeId);
      if (node === undefined) throw new Error('it is not in the swarm');
      if (node.Status.State === 'down') throw new Error('it is down');
      try {
        return await connectToNode({ clock, openTunnel: (inner) => openTunnel(node, inner) }, volumeTransfer, signal);
      } catch (error) {
        if (attempt === CONNECT_ATTEMPTS || signal.aborted) throw error;
      }
      await sleep(clock, CONNECT_RETRY_MS, signal);
    }
  }

  #nameOf(nodeId: NodeId): string {
    const node = this.#options.findNode(nodeId);
    return (node && nameOf('node', node)) || nodeId;
  }
}

/** Encodes a value as JSON for the input stream of an operation, which can carry more than the request itself. */
function jsonInput(value: unknown): Bytes {
  return Readable.from([Buffer.from(JSON.stringify(value))]);
}

async function* noInput(): AsyncGenerator<Uint8Array> {
  yield* [];
}

/** Converts the data directories that a node has reported, whose text is untrusted. */
export function parseDatabases(found: VolumeResults['find-databases']) {
  return found.flatMap(({ path, server: text }) => {
    const server = parseServer(text);
    return server === undefined ? [] : { path: sanitizeLine(path), server };
  });
}
