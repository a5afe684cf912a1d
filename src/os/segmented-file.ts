import { type FileHandle, mkdir, open, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';

/** How much a `SegmentedFile` retains. */
export interface Retention {
  readonly segmentBytes: number;
  readonly segments: number;
}

export interface SegmentOptions {
  /** Whether `append` waits until its lines are on the disk. */
  readonly isDurable?: boolean;
  /** Whether the newest segment stays open until `close`. That saves opening and closing it for each append. */
  readonly staysOpen?: boolean;
  /**
   * Receives the lines of a segment before it is deleted for lack of space. The lines that it returns move to a new
   * segment, so it must not keep returning all of them. If it rejects, the segment stays.
   */
  readonly beforeOverflow?: (lines: readonly string[]) => Promise<readonly string[]>;
}

/** Stores lines in the numbered files of a directory, and deletes the oldest file when there are too many. */
export class SegmentedFile {
  readonly #directory: string;
  readonly #retention: Retention;
  readonly #options: SegmentOptions;
  /** The segment that receives lines. It is unknown before the first write and after a failed one. */
  #tail: { readonly number: number; readonly bytes: number } | undefined;
  #open: { readonly number: number; readonly file: FileHandle } | undefined;

  constructor(directory: string, retention: Retention, options: SegmentOptions = {}) {
    this.#options = options;
    this.#directory = directory;
    this.#retention = retention;
  }

  /** Appends lines, or rejects with the error of the file system. Calls must not overlap. */
  async append(lines: readonly string[]): Promise<void> {
    const tail = this.#tail;
    this.#tail = undefined;
    let { number, bytes } = tail ?? (await this.#findTail());
    while (bytes >= this.#retention.segmentBytes) {
      [number, bytes] = [number + 1, 0];
      for (const old of (await this.#numbers()).slice(this.#retention.segments - 1)) {
        const kept = (await this.#options.beforeOverflow?.(await this.#lines(old))) ?? [];
        if (kept.length > 0) bytes += await this.#write(number, `${kept.join('\n')}\n`);
        await rm(this.#path(old));
      }
    }
    // A crash or a full disk may have left an incomplete line.
    const text = `${tail === undefined && bytes > 0 ? '\n' : ''}${lines.join('\n')}\n`;
    this.#tail = { number, bytes: bytes + (await this.#write(number, text)) };
  }

  /** Closes the open segment, if there is one. The next `append` opens it again. The two must not overlap. */
  async close(): Promise<void> {
    const file = this.#open?.file;
    this.#open = undefined;
    await file?.close();
  }

  /** Yields the lines of each segment, starting with the newest segment. A line can be incomplete. */
  async *read(): AsyncGenerator<string[]> {
    for (const number of await this.#numbers()) yield await this.#lines(number);
  }

  /** Like `read`, but starts with the oldest segment. It also yields the lines that move while it is reading. */
  async *readOldestFirst(): AsyncGenerator<string[]> {
    let lastRead = 0;
    for (;;) {
      const unread = (await this.#numbers()).filter((number) => number > lastRead).reverse();
      if (unread.length === 0) return;
      for (lastRead of unread) yield await this.#lines(lastRead);
    }
  }

  /** Deletes the oldest segments for as long as their lines satisfy the predicate. It must not overlap with `append`. */
  async deleteWhile(isExpired: (lines: readonly string[]) => boolean): Promise<void> {
    for (const number of (await this.#numbers()).reverse()) {
      if (!isExpired(await this.#lines(number))) return;
      this.#tail = undefined;
      await this.close();
      await rm(this.#path(number));
    }
  }

  /** Appends text to a segment, and returns its size in bytes. */
  async #write(number: number, text: string): Promise<number> {
    if (!(await this.#isOpen(number))) await this.close();
    this.#open ??= { number, file: await this.#openSegment(number) };
    const { file } = this.#open;
    let staysOpen = false;
    try {
      await file.appendFile(text);
      if (this.#options.isDurable) await file.sync();
      staysOpen = this.#options.staysOpen === true;
    } finally {
      if (!staysOpen) await this.close();
    }
    return Buffer.byteLength(text);
  }

  /** Whether the segment is open and still exists. Writes to a deleted file succeed, but their lines are lost. */
  async #isOpen(number: number): Promise<boolean> {
    if (this.#open?.number !== number) return false;
    // If the handle has become unusable, opening the file again either works or reports the cause.
    const stats = await this.#open.file.stat().catch(() => undefined);
    return stats !== undefined && stats.nlink > 0;
  }

  /** Opens a segment for appending. An administrator may have deleted the directory since the last write. */
  async #openSegment(number: number): Promise<FileHandle> {
    const openFile = () => open(this.#path(number), 'a', 0o600);
    const file = await openFile().catch(ifMissing(undefined));
    if (file !== undefined) return file;
    await this.#createDirectory();
    return openFile();
  }

  async #createDirectory(): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
  }

  async #lines(number: number): Promise<string[]> {
    return (await readFile(this.#path(number), 'utf8').catch(ifMissing(''))).split('\n').filter(Boolean);
  }

  async #findTail(): Promise<{ number: number; bytes: number }> {
    await this.#createDirectory();
    const [number] = await this.#numbers();
    return number === undefined ? { number: 1, bytes: 0 } : { number, bytes: (await stat(this.#path(number))).size };
  }

  async #numbers(): Promise<number[]> {
    const names = await readdir(this.#directory).catch(ifMissing<string[]>([]));
    return names
      .filter((name) => /^\d{8}\.jsonl$/.test(name))
      .map((name) => Number.parseInt(name, 10))
      .sort((a, b) => b - a);
  }

  #path(number: number): string {
    return join(this.#directory, `${String(number).padStart(8, '0')}.jsonl`);
  }
}

function ifMissing<T>(fallback: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (error.code === 'ENOENT') return fallback;
    throw error;
  };
}
