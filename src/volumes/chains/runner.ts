/** Stores and expires the links of continuous backups on the leader. The simulator runs it too. */
import { type Clock, RucheError, Semaphore, withTimeout } from '../../base/index.ts';
import {
  type ChainExpiry,
  type ChainIo,
  type ChainPlan,
  chooseParents,
  continuousWriters,
  findChain,
  findTip,
  type IntervalResult,
  type LinkParent,
  mayExpireLinks,
  type RepositoryAccess,
  repositoryAccess,
  type StoredLink,
} from '../../control/index.ts';
import { type ChainState, clockOffsetMs, equalCanonical, nameOf, STACK_LABEL, stackId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { RepositoryLock } from '../backups/repository-lock.ts';
import type { Restic } from '../backups/restic.ts';
import { failed } from '../errors.ts';
import type { ManagerPort } from '../manager-port.ts';
import { counted, withStallTimeout } from '../streams.ts';
import { takeSnapshots } from '../take-snapshots.ts';
import type { VolumeTransport } from '../transport/transport.ts';
import { ChainGraph, findExpiredLinks } from './chain-graph.ts';
import { type LinkOrigin, type LinkStream, newStateId } from './link-tags.ts';

/** Limits the memory of the restic processes. Full links have their own limit, so that they never delay an interval. */
const MAX_CONCURRENT_LINKS = { full: 2, changes: 4 };
/** A link is aborted after this time without progress, which also releases its snapshots during an outage of the storage. */
const STALL_MS = 5 * 60_000;
const MEASURE_TIMEOUT_MS = 30 * 60_000;
/** A prune interrupts all chains, so it waits until it is worth it. */
const MIN_EXPIRED_LINKS = 10;

export interface ChainRunnerOptions {
  readonly clock: Clock;
  readonly hourMs: number;
  readonly manager: () => Pick<ManagerPort, 'view' | 'storeNow'>;
  readonly transport: Pick<
    VolumeTransport,
    'check' | 'takeSnapshots' | 'holdSnapshots' | 'measureSnapshot' | 'sendSnapshot'
  >;
  readonly restic: Pick<Restic, 'storeLink' | 'listLinks' | 'remove'>;
  readonly lock: Pick<RepositoryLock, 'shared' | 'briefly' | 'exclusive' | 'requireUnlocked'>;
}

/** One state that is about to be stored. */
interface Upload {
  readonly plan: ChainPlan;
  readonly access: RepositoryAccess;
  readonly state: ChainState;
  readonly signal: AbortSignal;
}

export class ChainRunner implements ChainIo {
  readonly hourMs: number;
  readonly #options: ChainRunnerOptions;
  readonly #fullLinks = new Semaphore(MAX_CONCURRENT_LINKS.full);
  readonly #changes = new Semaphore(MAX_CONCURRENT_LINKS.changes);

  constructor(options: ChainRunnerOptions) {
    this.#options = options;
    this.hourMs = options.hourMs;
  }

  async extend(plan: ChainPlan, signal: AbortSignal): Promise<IntervalResult> {
    const { lock } = this.#options;
    // The snapshots are taken after each wait, so that the link is as new as it can be.
    const extended = await this.#changes.run(() => lock.briefly(() => this.#storeChanges(plan, signal)), signal);
    if (extended !== undefined) return extended;
    return await this.#fullLinks.run(() => lock.shared(() => this.#startChain(plan, signal)), signal);
  }

  renew(plan: ChainPlan, signal: AbortSignal): Promise<StoredLink> {
    const { manager, lock } = this.#options;
    const store = async () => {
      const state = findTip(manager().view(), plan)?.Hourly;
      if (state === undefined) throw failed('the chain has been replaced');
      return await this.#store({ plan, access: repositoryAccess(manager().view()), state, signal }, undefined);
    };
    return this.#fullLinks.run(() => lock.shared(store), signal);
  }

  async expire(signal: AbortSignal): Promise<ChainExpiry> {
    const { manager, restic, lock, hourMs } = this.#options;
    const view = manager().view();
    const access = repositoryAccess(view);
    const clusterId = view.cluster()?.ID;
    // The tips are read before the listing, so it has their links. Each later link descends from one of them, or is full.
    const tips = [...view.list('backupChain')].flatMap(({ ID }) => {
      const tip = findChain(view, ID)?.Tip;
      return tip === undefined ? [] : { chainId: ID, tip };
    });
    const { links, archives } = await restic.listLinks(access, signal);
    const graph = new ChainGraph(links.filter(({ ClusterID }) => ClusterID === clusterId));
    const broken = tips.filter(({ tip }) => !graph.canRestore(tip.Newest.ID) || !graph.canRestore(tip.Hourly.ID));
    const kept = { broken, hasLinks: graph.links.length > 0, unprunedLinks: 0 };
    // A broken chain is replaced first. Its older states may be the best that is left.
    if (broken.length > 0 || !mayExpireLinks(manager().view())) return kept;

    const neededStates = tips.flatMap(({ tip }) => [tip.Newest.ID, tip.Hourly.ID]);
    const now = manager().storeNow() + clockOffsetMs(manager().view());
    const expired = findExpiredLinks(graph, { now, hourMs, neededStates, archives });
    if (expired.length < (tips.length > 0 ? MIN_EXPIRED_LINKS : 1)) return kept;
    const ids = expired.map(({ ID }) => ID);
    // The lock can take hours, during which a check can find damage.
    const remove = async (current: RepositoryAccess) =>
      mayExpireLinks(manager().view()) ? await restic.remove(current, ids, signal) : 0;
    return { ...kept, unprunedLinks: await lock.exclusive(signal, remove) };
  }

  /** Returns `undefined` if the chain cannot be continued. */
  async #storeChanges(plan: ChainPlan, signal: AbortSignal): Promise<IntervalResult | undefined> {
    const tip = findTip(this.#options.manager().view(), plan);
    if (tip === undefined) return undefined;
    const { upload, confirmedAt } = await this.#takeState(plan, signal);
    for (const parent of chooseParents(tip, upload.state.TimeMs, this.hourMs)) {
      // A node returns the same snapshots for as long as the data is unchanged.
      if (equalCanonical(parent.state.SnapshotIDs, upload.state.SnapshotIDs)) return { confirmedAt, link: undefined };
      try {
        return { confirmedAt, link: await this.#store(upload, parent) };
      } catch (error) {
        // The node has deleted the parent for space, or cannot send these differences. Other errors say nothing about the chain.
        if (!(error instanceof RucheError && error.code === 'volume-node-failed')) throw error;
      }
    }
    return undefined;
  }

  async #startChain(plan: ChainPlan, signal: AbortSignal): Promise<IntervalResult> {
    const { upload, confirmedAt } = await this.#takeState(plan, signal);
    return { confirmedAt, link: await this.#store(upload, undefined) };
  }

  async #takeState(plan: ChainPlan, signal: AbortSignal) {
    const { manager } = this.#options;
    const { NodeID: nodeId, Volumes } = plan.source;
    // The snapshots have every write from before this time, however long the upload takes.
    const confirmedAt = manager().storeNow();
    const volumes = Volumes.map(({ Name }) => ({ Name, Labels: {} }));
    const request = { nodeId, volumes, reason: 'automatic' } as const;
    const taken = await takeSnapshots(this.#options, manager().view(), request, signal);
    const snapshots = Volumes.map(({ RecordID, Name }) => {
      const snapshot = taken.find(({ recordId }) => recordId === RecordID);
      if (snapshot === undefined) throw failed(`the node has taken no snapshot of volume ${Name}`);
      return snapshot;
    });

    // The state gets the time of its local snapshots, so that a restore prefers those. The node's clock is not trusted.
    const offsetMs = clockOffsetMs(manager().view());
    const takenAt = Math.max(confirmedAt + offsetMs, ...snapshots.map((snapshot) => snapshot.takenAt));
    const TimeMs = Math.floor(Math.min(takenAt, manager().storeNow() + offsetMs));
    const SnapshotIDs = snapshots.map(({ id }) => id);
    const state = { ID: newStateId(plan.chainId, TimeMs, SnapshotIDs), TimeMs, SnapshotIDs };
    return { upload: { plan, access: repositoryAccess(manager().view()), state, signal }, confirmedAt };
  }

  async #store(upload: Upload, parent: LinkParent | undefined): Promise<StoredLink> {
    const { transport, lock, manager } = this.#options;
    const { plan, access, state, signal } = upload;
    const { NodeID } = plan.source;
    const parentIds = parent?.state.SnapshotIDs ?? [];
    const described = describeStreams(manager().view(), upload);
    using _held = await transport.holdSnapshots(NodeID, [...state.SnapshotIDs, ...parentIds], signal);
    const streams = parent === undefined ? await this.#smallestFirst(upload, described) : described;

    const view = manager().view();
    const node = view.get('node', NodeID);
    const place = { ClusterID: view.cluster()?.ID ?? '', NodeID, Hostname: node ? nameOf('node', node) : '' };
    const kind = parent?.kind ?? 'full';
    const position = { state: state.ID, parent: parent?.state.ID, isHourly: kind !== 'interval' };
    const origin = { ...place, ...position, Time: new Date(state.TimeMs).toISOString(), streams };
    const send = () => this.#send(upload, origin, parentIds);
    const sizeBytes = await send().catch(async (error: unknown) => {
      // Looking for an abandoned lock before each link would double its cost.
      if (!(error instanceof RucheError && error.code === 'restic-locked')) throw error;
      await lock.requireUnlocked(access, signal);
      return await send();
    });
    return { kind, state, sizeBytes };
  }

  /** A restore reads a link only up to its volume, so a small volume should not come after a large one. */
  async #smallestFirst({ plan, signal }: Upload, streams: readonly LinkStream[]): Promise<LinkStream[]> {
    const { clock, transport } = this.#options;
    const deadline = { timeoutMs: MEASURE_TIMEOUT_MS, what: 'measuring the snapshot', signal };
    const measured = await Array.fromAsync(streams, async (stream) => {
      const measure = (inner: AbortSignal) => transport.measureSnapshot(plan.source.NodeID, stream.snapshotId, inner);
      return { ...stream, volumeBytes: await withTimeout(clock, deadline, measure) };
    });
    return measured.sort((a, b) => a.volumeBytes - b.volumeBytes);
  }

  /** Pipes the streams of a link into restic, and returns their size. */
  async #send({ plan, access, signal }: Upload, origin: LinkOrigin, parentIds: readonly string[]): Promise<number> {
    const { clock, transport, restic } = this.#options;
    async function* content(inner: AbortSignal) {
      for (const [index, { snapshotId }] of origin.streams.entries())
        yield* transport.sendSnapshot(plan.source.NodeID, snapshotId, parentIds[index], inner);
    }
    let sizeBytes = 0;
    await withStallTimeout(clock, { timeoutMs: STALL_MS, signal }, (inner, onProgress) => {
      const onChunk = (bytes: number) => {
        sizeBytes += bytes;
        onProgress();
      };
      return restic.storeLink(access, origin, counted(content(inner), onChunk), inner);
    });
    return sizeBytes;
  }
}

/** Describes each volume of a state as its archive would be, so that a restore treats both alike. */
function describeStreams(view: View, { plan, state }: Upload): LinkStream[] {
  return plan.source.Volumes.map(({ RecordID, Name }, index) => {
    const record = view.get('volumeRecord', RecordID);
    const [first, ...others] = record === undefined ? [] : continuousWriters(view, record);
    const snapshotId = state.SnapshotIDs[index];
    if (record === undefined || first === undefined || snapshotId === undefined)
      throw failed(`no service writes to volume ${Name} any more`);

    const { service, Slot } = first;
    const Stack = service.Spec.Labels?.[STACK_LABEL];
    const origin = {
      ...(Stack !== undefined && { Stack }),
      Service: nameOf('service', service),
      ServiceID: service.ID,
      SharedWith: others.map((other) => nameOf('service', other.service)),
      Slot,
      Volume: Name,
      VolumeIDs: [RecordID],
      Hostnames: record.Hostnames ?? [],
      IsAfterReset: record.Replaces !== undefined,
    };
    const revision = Stack === undefined ? undefined : view.get('stack', stackId(Stack))?.History.at(-1)?.Number;
    return { snapshotId, origin, revision, volumeBytes: undefined };
  });
}
