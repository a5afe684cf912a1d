import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { RucheError } from '../../../base/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import { readIfThere, syncDirectory } from '../../../os/index.ts';
import type { FileStep, FileWorker } from '../host/file-worker.ts';
import { type ContainerRecord, decodeRecord, encodeRecord } from './record.ts';

/** Ending of the name of a directory that is being removed. */
const DOOMED = '.removing';
/** Ending of the name of a directory whose record could not be read: kept for people to look at. */
const DAMAGED = '.damaged';

/** What a start finds of a container: its record, or why it can't be read; neither for a directory without one. */
export interface JournalEntry {
  readonly id: ContainerId;
  readonly record?: ContainerRecord;
  readonly damage?: Error;
}

/**
 * One directory a container: `container.json` is its journal, the rest its OCI bundle. A directory without a record is one whose
 * making or removal a crash cut short.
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

  /** Rejects when the disk refuses it; the record before stays. */
  write(record: ContainerRecord): Promise<void> {
    return this.#files.perform([this.writing(record)]);
  }

  /**
   * The step that writes a record. A start that is under way means nothing after an end of the machine, whose next start finds no
   * monitor: its name is not synced, so that the phase before may come back then.
   */
  writing(record: ContainerRecord): FileStep {
    const path = join(this.bundle(record.id), 'container.json');
    return { kind: 'replace', path, text: encodeRecord(record), syncsName: record.state.kind !== 'starting' };
  }

  /** Everything there is. Rejects when a record was written by another version. */
  async readAll(): Promise<readonly JournalEntry[]> {
    const names = (await readdir(this.#directory)).filter((name) => /^[0-9a-f]{64}$/.test(name));
    return await Promise.all(names.map((name) => this.#read(name as ContainerId)));
  }

  async #read(id: ContainerId): Promise<JournalEntry> {
    const path = join(this.bundle(id), 'container.json');
    try {
      const text = await readIfThere(path);
      return text === undefined ? { id } : { id, record: decodeRecord(text, id, path) };
    } catch (cause) {
      if (!(cause instanceof Error) || (cause instanceof RucheError && cause.code !== 'engine-record-damaged'))
        throw cause;
      return { id, damage: cause };
    }
  }

  /** Gives a container's directory another name, under which no start looks at it; resolves with its new path. */
  async setAside(id: ContainerId): Promise<string> {
    // One of that name may be there: somebody has put the container back, and it was no better.
    const names = new Set(await readdir(this.#directory));
    let name = id + DAMAGED;
    for (let number = 2; names.has(name); number++) name = `${id}${DAMAGED}-${number}`;
    await rename(this.bundle(id), join(this.#directory, name));
    await syncDirectory(this.#directory);
    return join(this.#directory, name);
  }

  /**
   * Takes a container's directory away. Its name goes first, in one step: a crash leaves either the whole container or a directory
   * that the next start removes. No sync: until the caller is told, the container may come back.
   */
  remove(id: ContainerId): Promise<void> {
    const doomed = this.bundle(id) + DOOMED;
    return this.#files.perform([
      { kind: 'rename', path: this.bundle(id), to: doomed },
      { kind: 'remove-directory', path: doomed },
      { kind: 'sync', path: this.#directory },
    ]);
  }

  /** Containers whose removal a crash or a failure cut short. */
  async halfRemoved(): Promise<readonly ContainerId[]> {
    const names = await readdir(this.#directory);
    return names.filter((name) => name.endsWith(DOOMED)).map((name) => name.slice(0, -DOOMED.length) as ContainerId);
  }

  finishRemoval(id: ContainerId): Promise<void> {
    return this.#files.perform([{ kind: 'remove-directory', path: this.bundle(id) + DOOMED }]);
  }
}
