/** Runs the intervals of a continuous backup without waiting: the real jobs, btrfs and restic, with a store on a manual clock. */
import { randomBytes } from 'node:crypto';
import { mkdir, open } from 'node:fs/promises';
import { join } from 'node:path';
import { HOUR_MS, type RepositoryAccess } from '../../src/control/index.ts';
import { systemEnvironment } from '../../src/daemon/system.ts';
import { ChainReader } from '../../src/volumes/chains/reader.ts';
import { measure } from '../../src/volumes/host/rsync.ts';
import { ChainRunner, Restic, type VolumePool } from '../../src/volumes/index.ts';
import { newSnapshotId } from '../../src/volumes/pool/snapshot-store.ts';
import { sendSnapshot } from '../../src/volumes/pool/streams.ts';
import { ChainWorld } from './control/chain-world.ts';

const PAGE_BYTES = 8_192;
const never = new AbortController().signal;
const { clock, random } = systemEnvironment();

export class ChainHistory {
  readonly world: ChainWorld;
  readonly restic: Restic;
  readonly access: RepositoryAccess;
  /** The directory with the files of the volume. */
  readonly data: string;
  readonly #pool: VolumePool;
  readonly #subvolume: string;
  readonly #runner: ChainRunner;

  /** @param directory It gets restic's cache. */
  static async create(pool: VolumePool, directory: string, access: RepositoryAccess): Promise<ChainHistory> {
    const history = new ChainHistory(pool, await pool.createSubvolume(), directory, access);
    await mkdir(history.data);
    await history.restic.openOrCreate(access, never);
    return history;
  }

  private constructor(pool: VolumePool, subvolume: string, directory: string, access: RepositoryAccess) {
    const world = new ChainWorld(access.Location, access.Credentials.Password);
    const paths = { cacheDirectory: join(directory, 'cache'), runDirectory: join(directory, 'run') };
    this.world = world;
    this.restic = new Restic({ ...paths, clock, nodeName: () => 'manager' });
    this.access = access;
    this.data = join(subvolume, 'data');
    this.#pool = pool;
    this.#subvolume = subvolume;
    this.#runner = new ChainRunner({
      clock,
      hourMs: HOUR_MS,
      manager: () => ({ view: () => world.view, storeNow: () => world.clock.now() }),
      restic: this.restic,
      lock: {
        shared: (work) => work(),
        briefly: (work) => work(),
        exclusive: (_signal, run) => run(access),
        requireUnlocked: async () => undefined,
      },
      transport: {
        check: async (_nodeId, volumes) => volumes.map(() => ({})),
        takeSnapshots: () => this.#take(),
        holdSnapshots: async () => new DisposableStack(),
        measureSnapshot: (_nodeId, id, signal) => measure(this.pathOf(id), signal),
        sendSnapshot: (_nodeId, id, parentId, signal) =>
          sendSnapshot(this.pathOf(id), parentId && this.pathOf(parentId), signal),
      },
    });
  }

  get tip() {
    return this.world.view.get('backupChain', this.world.chainId)?.Spec.Tip;
  }

  pathOf(id: string): string {
    const snapshot = this.#pool.snapshots.list().find((each) => each.id === id);
    if (snapshot === undefined) throw new Error(`snapshot ${id} no longer exists`);
    return this.#pool.snapshots.pathOf(snapshot);
  }

  /** Overwrites some pages of the file `table`, which must exist. */
  async write(pages: number): Promise<void> {
    await using file = await open(join(this.data, 'table'), 'r+');
    const { size } = await file.stat();
    for (let count = 0; count < pages; count++)
      await file.write(randomBytes(PAGE_BYTES), { position: random.below(size / PAGE_BYTES) * PAGE_BYTES });
  }

  /** Runs the jobs that are due, and lets a minute pass. */
  async runInterval(signal = never): Promise<void> {
    for (const outcome of (await this.world.runDueJobs(this.#runner, signal)).values())
      if (outcome.kind === 'failed') throw outcome.error;
    const needed = [this.tip?.Hourly, this.tip?.Newest].flatMap((state) => state?.SnapshotIDs ?? []);
    for (const { id } of this.#pool.snapshots.list())
      await this.#pool.snapshots.deleteIf(id, () => !needed.includes(id));
    this.world.run(60);
  }

  /** Lists the repository, and receives its newest state. */
  async receiveNewest(signal = never) {
    const newest = (await this.restic.list(this.access, signal)).findLast(({ Chain }) => Chain !== undefined);
    if (newest === undefined) throw new Error('the repository has no state');
    using reader = new ChainReader({ restic: this.restic, random }, this.access, signal);
    const { request, streams } = await reader.open(newest);
    using admitted = await this.#pool.admitStream(request.sizeBytes, streams, signal);
    const received = await this.#pool.inbox.receiveChain(request.names, admitted.input, admitted.signal);
    return { ...received, links: request.names.length };
  }

  async #take() {
    const identity = { id: newSnapshotId(random), volume: 'data', recordId: this.world.volume.ID };
    const planned = { ...identity, subvolume: this.#subvolume, reason: 'automatic', holds: ['history'] } as const;
    const now = this.world.clock.now();
    const times = { takenAt: now, unchangedUntil: now, expiresAt: Number.MAX_SAFE_INTEGER };
    await this.#pool.flush();
    return await this.#pool.snapshots.take([planned], (work) => work(never).then(() => times), never);
  }
}
