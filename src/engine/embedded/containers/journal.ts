import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { RucheError } from '../../../base/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import { readIfExists, syncDirectory } from '../../../os/index.ts';
import type { FileStep, FileWorker } from '../host/file-worker.ts';
import { type ContainerRecord, decodeRecord, encodeRecord } from './record.ts';

/** The suffix of a directory that is being removed. */
const REMOVING_SUFFIX = '.removing';
/** The suffix of a directory whose record is unreadable. Such directories are kept for manual inspection. */
const DAMAGED_SUFFIX = '.damaged';

/** A container directory found at startup. It has a record, a read error, or neither if the record file is missing. */
export interface JournalEntry {
  readonly id: ContainerId;
  readonly record?: ContainerRecord;
  readonly readError?: Error;
}

/**
 * Stores one directory per container. `container.json` is the record, and the other files are the OCI bundle.
 *
 * A directory without a record means that a crash interrupted the container's creation or removal.
 */
export class Journal {
  readonly #directory: string;
  readonly #files: FileWorker;

  constructor(directory: string, files: FileWorker) {
    this.#directory = directory;
    this.#files = files;
  }

  bundle(id: ContainerId): string {
    return join(this.#directory, id);
  }

  /** Writes a record atomically. If the write fails, the previous record remains. */
  write(record: ContainerRecord): Promise<void> {
    return this.#files.perform([this.writeStep(record)]);
  }

  /**
   * Returns the step that writes a record.
   *
   * The directory is not synced for the `starting` phase. A start in progress does not survive a host crash, so it is
   * harmless if the previous phase reappears.
   */
  writeStep(record: ContainerRecord): FileStep {
    const path = join(this.bundle(record.id), 'container.json');
    return { kind: 'replace', path, text: encodeRecord(record), syncDirectory: record.state.kind !== 'starting' };
  }

  readAll(): Promise<readonly JournalEntry[]> {
    return readJournal(this.#directory);
  }

  /** Renames a container's directory so that recovery ignores it. Returns the new path. */
  async quarantine(id: ContainerId): Promise<string> {
    // The name may be taken if an operator restored the directory and it is still corrupt.
    const names = new Set(await readdir(this.#directory));
    let name = id + DAMAGED_SUFFIX;
    for (let number = 2; names.has(name); number++) name = `${id}${DAMAGED_SUFFIX}-${number}`;
    await rename(this.bundle(id), join(this.#directory, name));
    await syncDirectory(this.#directory);
    return join(this.#directory, name);
  }

  /**
   * Removes a container's directory. It is first renamed atomically, so a crash leaves either the complete container or
   * a directory that recovery removes. The removal is not durable until the promise resolves.
   */
  remove(id: ContainerId): Promise<void> {
    const removingPath = this.bundle(id) + REMOVING_SUFFIX;
    return this.#files.perform([
      { kind: 'rename', path: this.bundle(id), to: removingPath },
      { kind: 'remove-directory', path: removingPath },
      { kind: 'sync', path: this.#directory },
    ]);
  }

  /** Returns the containers whose removal was interrupted by a crash or an error. */
  async listInterruptedRemovals(): Promise<readonly ContainerId[]> {
    const names = await readdir(this.#directory);
    return names
      .filter((name) => name.endsWith(REMOVING_SUFFIX))
      .map((name) => name.slice(0, -REMOVING_SUFFIX.length) as ContainerId);
  }

  finishRemoval(id: ContainerId): Promise<void> {
    return this.#files.perform([{ kind: 'remove-directory', path: this.bundle(id) + REMOVING_SUFFIX }]);
  }
}

/** Reads all container directories. Rejects if a record has a different format version. */
export async function readJournal(directory: string): Promise<readonly JournalEntry[]> {
  const names = (await readdir(directory)).filter((name) => /^[0-9a-f]{64}$/.test(name));
  return await Promise.all(names.map((name) => readEntry(directory, name as ContainerId)));
}

async function readEntry(directory: string, id: ContainerId): Promise<JournalEntry> {
  const path = join(directory, id, 'container.json');
  try {
    const text = await readIfExists(path);
    return text === undefined ? { id } : { id, record: decodeRecord(text, id, path) };
  } catch (cause) {
    if (!(cause instanceof Error) || (cause instanceof RucheError && cause.code !== 'engine-record-corrupt'))
      throw cause;
    return { id, readError: cause };
  }
}
