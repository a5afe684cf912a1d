import type { ContainerCreate } from '../../../src/engine/index.ts';
import type { ExpectedVolume, VolumeCheck } from '../../../src/model/index.ts';
import { type VolumeMark, VolumeMarks } from '../../../src/volumes/index.ts';

/** A simulated volume. Its tasks append numbers to it. */
export interface SimulatedVolume {
  readonly fingerprint: string;
  entries: number[];
}

/** The volumes on the disk of one host, with the real `VolumeMarks`. Every write is durable. */
export class HostVolumes {
  readonly volumes = new Map<string, SimulatedVolume>();
  /** The data that moves and restores have prepared, by operation and volume. */
  readonly staged = new Map<string, readonly number[]>();
  /** The data that the restores of dumps have replaced, with the same keys. */
  readonly kept = new Map<string, number[] | undefined>();
  /** The entries of each local snapshot, by its ID. The simulated pool never fills up, and nothing in it expires. */
  readonly snapshots = new Map<string, readonly number[]>();
  readonly #pooled = new Set<string>();
  readonly #files = new Map<string, VolumeMark>();
  #created = 0;
  /** The daemon sets it to its seam. */
  interceptMark = (mark: VolumeMark) => mark;
  readonly marks = new VolumeMarks({
    read: async (name) => this.#files.get(name),
    write: async (mark) => void this.#files.set(mark.Name, this.interceptMark(mark)),
    remove: async (name) => void this.#files.delete(name),
    fingerprint: async (name) => this.volumes.get(name)?.fingerprint,
  });

  /** Checks the mark of a volume. One that does not exist yet will be created in the pool if its task expects that. */
  async check(expected: ExpectedVolume, signal: AbortSignal): Promise<VolumeCheck> {
    if (expected.IsPooled && !this.volumes.has(expected.Name)) this.#pooled.add(expected.Name);
    const check = await this.marks.check(expected, signal);
    return this.#pooled.has(expected.Name) ? { ...check, isPooled: true } : check;
  }

  /** Returns the ID of the new snapshot. */
  takeSnapshot(name: string): string {
    if (!this.#pooled.has(name)) throw new Error(`${name} is not in the pool`);
    const id = `s${this.snapshots.size}`;
    this.snapshots.set(id, [...this.open(name).entries]);
    return id;
  }

  /** Returns the receipt for the swap. */
  stage(operationId: string, name: string, entries: readonly number[]): string {
    const key = `${operationId}/${name}`;
    this.staged.set(key, entries);
    return key;
  }

  /** Like an engine, it creates an empty volume on demand. */
  open(name: string): SimulatedVolume {
    const volume = this.volumes.get(name) ?? { fingerprint: String(++this.#created), entries: [] };
    this.volumes.set(name, volume);
    return volume;
  }
}

export function volumeNamesOf(container: { readonly create: ContainerCreate } | undefined): string[] {
  return (container?.create.HostConfig?.Mounts ?? []).flatMap(
    ({ Type, Source }) => (Type === 'volume' && Source) || [],
  );
}
