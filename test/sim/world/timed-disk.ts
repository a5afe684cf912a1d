import type { Random } from '../../../src/base/index.ts';
import type { Disk, DiskFile, OpenFileOptions, SyncPoint } from '../../../src/wal/index.ts';
import { between, happens, type Micros, ms, type Process } from '../virtual/index.ts';

/** What a sync takes on a common SSD. */
const SYNC: readonly [Micros, Micros] = [ms(0.3), ms(2)];

/** How often, and for how long at most, a sync is done before its process hears of it. */
const UNHEARD_SHARE = 0.1;
const UNHEARD: readonly [Micros, Micros] = [0, ms(1)];

/** When what lies in wait for the end of a sync strikes. */
const AFTERWARDS: readonly [Micros, Micros] = [0, ms(1.5)];

/** What faults have made of a machine's disk: how slow it is beyond what it always takes, what holds it up, and what lies in wait. */
export interface DiskTraits {
  slowness: Micros;
  /** Faults that hold up its syncs now, and the syncs that wait until there is none. */
  hangs: number;
  readonly held: (() => void)[];
  /** By the kind of sync at whose next one they strike. */
  readonly ambushes: Map<SyncPoint, Ambush>;
}

/** Strikes once: before a sync makes anything durable, or when it has. */
export interface Ambush {
  readonly isAfter: boolean;
  readonly strike: () => void;
}

/**
 * A machine's disk as one process sees it: syncs take time, in which the process may die and leave them undone; a dead process hears
 * of nothing.
 */
export class TimedDisk implements Disk {
  readonly #disk: Disk;
  readonly #process: Process;
  readonly #random: Random;
  readonly #traits: DiskTraits;

  constructor(disk: Disk, process: Process, random: Random, traits: DiskTraits) {
    this.#disk = disk;
    this.#process = process;
    this.#random = random;
    this.#traits = traits;
  }

  async open(name: string, { create, syncWrites }: OpenFileOptions): Promise<DiskFile> {
    const file = await this.#process.receive(this.#disk.open(name, { create }));
    const receive = this.#process.receive.bind(this.#process);
    return {
      size: () => receive(file.size()),
      read: (offset, length) => receive(file.read(offset, length)),
      write: async (offset, bytes) => {
        await receive(file.write(offset, bytes));
        // Apart, so that what strikes between the two finds it torn.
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

  async #sync(point: SyncPoint, make: () => Promise<void>): Promise<void> {
    await this.#wait(between(this.#random, SYNC) + this.#traits.slowness);
    if (this.#traits.hangs > 0) await this.#process.receive(this.#held());
    this.#spring(point, false);
    await this.#process.receive(make());
    this.#spring(point, true);
    // Done, but not told yet: what dies now was durable without anybody knowing.
    if (happens(this.#random, UNHEARD_SHARE)) await this.#wait(between(this.#random, UNHEARD));
  }

  #held(): Promise<void> {
    return new Promise((resolve) => {
      this.#traits.held.push(resolve);
    });
  }

  #spring(point: SyncPoint, isAfter: boolean): void {
    const { ambushes } = this.#traits;
    const ambush = ambushes.get(point);
    if (ambush?.isAfter !== isAfter || !this.#process.isAlive) return;
    ambushes.delete(point);
    // Afterwards means within what the sync was made for: what follows it may be half done.
    if (isAfter) this.#process.after(between(this.#random, AFTERWARDS), ambush.strike);
    else ambush.strike();
  }

  #wait(delay: Micros): Promise<void> {
    return new Promise((resolve) => {
      this.#process.after(delay, resolve);
    });
  }
}
