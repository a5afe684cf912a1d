import type { Random } from '../../../src/base/index.ts';
import type { Disk, DiskFile, OpenFileOptions, SyncPoint } from '../../../src/wal/index.ts';
import { type Micros, ms, type Process, randomBetween, withProbability } from '../virtual/index.ts';

/** Sync latency of a typical SSD. */
const SYNC_LATENCY: readonly [Micros, Micros] = [ms(0.3), ms(2)];

/** Probability and duration of a delay between a sync finishing and the process seeing it complete. */
const COMPLETION_DELAY_PROBABILITY = 0.1;
const COMPLETION_DELAY: readonly [Micros, Micros] = [0, ms(1)];

/** Delay between the end of a sync and a trigger that fires after it. */
const AFTER_SYNC_DELAY: readonly [Micros, Micros] = [0, ms(1.5)];

/** The faults that currently affect a host's disk: extra latency, hangs and pending triggers. */
export interface DiskFaultState {
  extraLatency: Micros;
  /** Number of active hang faults. Syncs wait in `blockedSyncs` until it drops to zero. */
  hangs: number;
  readonly blockedSyncs: (() => void)[];
  /** Triggers that fire at the next sync of each kind. */
  readonly syncTriggers: Map<SyncPoint, SyncTrigger>;
}

/** A one-shot callback that fires before a sync makes data durable, or just after. */
export interface SyncTrigger {
  readonly isAfter: boolean;
  readonly fire: () => void;
}

/**
 * One process's view of the host's disk. Syncs take time, so the process can die before they finish. A dead process
 * receives no results.
 */
export class TimedDisk implements Disk {
  readonly #disk: Disk;
  readonly #process: Process;
  readonly #random: Random;
  readonly #faults: DiskFaultState;

  constructor(disk: Disk, process: Process, random: Random, faults: DiskFaultState) {
    this.#disk = disk;
    this.#process = process;
    this.#random = random;
    this.#faults = faults;
  }

  async open(name: string, { create, syncWrites }: OpenFileOptions): Promise<DiskFile> {
    const file = await this.#process.receive(this.#disk.open(name, { create }));
    const receive = this.#process.receive.bind(this.#process);
    return {
      size: () => receive(file.size()),
      read: (offset, length) => receive(file.read(offset, length)),
      write: async (offset, bytes) => {
        await receive(file.write(offset, bytes));
        // Write and sync separately, so that a fault between the two can tear the write.
        if (syncWrites !== undefined) await this.#sync(syncWrites, () => file.sync(syncWrites));
      },
      truncate: (sizeBytes) => receive(file.truncate(sizeBytes)),
      preallocate: (sizeBytes) => receive(file.preallocate(sizeBytes)),
      sync: (point) => this.#sync(point, () => file.sync(point)),
      close: () => receive(file.close()),
    };
  }

  list() {
    return this.#process.receive(this.#disk.list());
  }

  rename(from: string, to: string) {
    return this.#process.receive(this.#disk.rename(from, to));
  }

  remove(name: string) {
    return this.#process.receive(this.#disk.remove(name));
  }

  syncDirectory(point: SyncPoint) {
    return this.#sync(point, () => this.#disk.syncDirectory(point));
  }

  async #sync(point: SyncPoint, doSync: () => Promise<void>): Promise<void> {
    await this.#wait(randomBetween(this.#random, SYNC_LATENCY) + this.#faults.extraLatency);
    if (this.#faults.hangs > 0) await this.#process.receive(this.#waitUntilUnblocked());
    this.#fireTrigger(point, false);
    await this.#process.receive(doSync());
    this.#fireTrigger(point, true);
    // The data is durable, but the process does not know it yet and can crash in this window.
    if (withProbability(this.#random, COMPLETION_DELAY_PROBABILITY))
      await this.#wait(randomBetween(this.#random, COMPLETION_DELAY));
  }

  #waitUntilUnblocked(): Promise<void> {
    return new Promise((resolve) => {
      this.#faults.blockedSyncs.push(resolve);
    });
  }

  #fireTrigger(point: SyncPoint, isAfter: boolean): void {
    const { syncTriggers } = this.#faults;
    const trigger = syncTriggers.get(point);
    if (trigger?.isAfter !== isAfter || !this.#process.isAlive) return;
    syncTriggers.delete(point);
    // Fire after a short delay, so that the steps following the sync may be partly complete.
    if (isAfter) this.#process.after(randomBetween(this.#random, AFTER_SYNC_DELAY), trigger.fire);
    else trigger.fire();
  }

  #wait(delay: Micros): Promise<void> {
    return new Promise((resolve) => {
      this.#process.after(delay, resolve);
    });
  }
}
