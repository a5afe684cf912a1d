import { renameSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { Backoff, type BackoffPolicy, messageOf, sleep } from '../../../../base/index.ts';
import { nanosToMs, parseDuration } from '../../../../model/index.ts';
import type { EngineLogger } from '../../../logger.ts';
import { contentSize, hasGapBetween, isSameFile, type LogFile, listLogFiles, openIfExists } from '../files.ts';
import { LineSplitter } from '../line.ts';
import { ChangeNotifier, type LogSource } from '../reader.ts';
import { Delivery, type DeliveryContext } from './delivery.ts';
import { finishLines, toMessages } from './messages.ts';
import { type ShippedPosition, startOfFile, writePosition } from './position.ts';
import type { ShippingTarget } from './target.ts';

/** This is more than the longest line that the monitor writes. */
const READ_BYTES = 131_072;
/** The pause at the end of the log. It combines the lines of a busy container into fewer reads and writes. */
const LINGER_MS = 25;
const RETRY = { initialMs: 250, maxMs: 8_000 };
const MAX_RETRY_OPTION_MS = 3_600_000;
/** A collector that rejects a line may do so forever. Without acknowledgments, it gets at most this many copies. */
const MAX_COPIES = 5;

/** A position that advances while a file is read. */
type Cursor = Omit<ShippedPosition, 'offset'> & { offset: number };

/** The totals of one log driver since the daemon started. */
export interface ShippingCounters {
  shippedLines: number;
  /** The bytes of log files that were deleted before they were shipped. */
  droppedBytes: number;
  /** The bytes of log files that were sent without a confirmation, and will not be sent again. */
  unconfirmedBytes: number;
  failures: number;
}

interface ShipperOptions extends DeliveryContext {
  readonly log: EngineLogger;
  readonly target: ShippingTarget;
  readonly counters: ShippingCounters;
  readonly positionFile: string;
}

/** Sends one container's log files to its collector, in order. The container never waits for it. */
export class Shipper {
  readonly #options: ShipperOptions;
  readonly #stopped = new AbortController();
  #source: LogSource;
  #position: ShippedPosition;
  #delivery: Delivery | undefined;
  /** The open file. It remains readable if it expires, so its loss is only known when the delivery ends. */
  #reading: { readonly file: LogFile; expiredSize?: number } | undefined;
  #running: Promise<void> | undefined;
  /** Whether the log may have grown since its end was last seen. */
  #hasMore = false;
  /** Set from a failure until the next confirmation. */
  #backoff: Backoff | undefined;
  /** How often the collector may have received the line at the position. */
  #copies = 0;
  #hasWarnedOfUnconfirmed = false;
  /** The sequence number of the file after the last gap that was counted. */
  #countedGap = 0;
  /** The sequence number of the newest expired file. It has been counted as lost, although it may still exist. */
  #expiredSequence = 0;

  constructor(options: ShipperOptions, source: LogSource, position: ShippedPosition) {
    this.#options = options;
    this.#source = source;
    this.#position = position;
  }

  get target(): ShippingTarget {
    return this.#options.target;
  }

  get isIdle(): boolean {
    return this.#running === undefined;
  }

  /** Ships until the log has ended and is confirmed, or until `stop`. Call it for each run. It never rejects. */
  ship(): Promise<void> {
    if (this.#stopped.signal.aborted) return Promise.resolve();
    this.#hasMore = true;
    this.#running ??= this.#run();
    return this.#running;
  }

  /** Stops permanently. A delivery that is in progress has `graceMs` to get its confirmation. */
  async stop(graceMs: number): Promise<void> {
    this.#stopped.abort();
    this.#delivery?.markDue();
    const cancel = this.#options.clock.after(graceMs, () => this.#delivery?.close());
    await this.#running;
    cancel();
  }

  /** Moves the files of a log that has ended. This is synchronous, so that a listing can detect a concurrent move. */
  moveTo(directory: string): void {
    renameSync(this.#source.directory, directory);
    this.#source = endedSource(directory);
  }

  /** Counts what has not been shipped of a file that is about to be deleted. */
  expire(file: LogFile): void {
    this.#expiredSequence = file.sequence;
    if (this.#reading?.file.sequence === file.sequence) this.#reading.expiredSize = contentSize(file);
    else this.#countLoss(file, contentSize(file));
  }

  /** Counts one file of `fileBytes` if files between these two were never retained. Their real number is unknown. */
  countGap(older: LogFile, newer: LogFile, fileBytes: number): void {
    const { counters, log, target } = this.#options;
    const isKnown = newer.sequence <= this.#countedGap || isSameFile(this.#position, newer);
    if (isKnown || !hasGapBetween(older, newer)) return;
    if (this.#countedGap === 0)
      log.warn(
        { container: target.id },
        'log files were rotated away while the daemon was down or busy; raise cache-max-size',
      );
    this.#countedGap = newer.sequence;
    counters.droppedBytes += fileBytes;
  }

  #countLoss(file: LogFile, size: number): void {
    if (file.sequence >= this.#position.sequence)
      this.#options.counters.droppedBytes += Math.max(0, size - this.#startIn(file).offset);
  }

  #startIn({ sequence, inode }: LogFile): ShippedPosition {
    const position = this.#position;
    if (isSameFile(position, { sequence, inode })) return position;
    // An unfinished line must not be joined with the text after a gap.
    return { ...startOfFile(sequence, sequence === position.sequence ? position.unfinished : {}), inode };
  }

  async #run(): Promise<void> {
    const { clock, log, counters, target } = this.#options;
    const { signal } = this.#stopped;
    const fields = { container: target.id, driver: target.driver };
    while (this.#hasMore && !signal.aborted) {
      this.#hasMore = false;
      try {
        if ((await this.#deliverNext()) === 'more') this.#hasMore = true;
        if (this.#backoff !== undefined) log.info(fields, 'log shipping resumed');
        this.#backoff = undefined;
      } catch (cause) {
        if (signal.aborted) break;
        this.#hasMore = true;
        counters.failures++;
        if (this.#backoff === undefined)
          log.warn({ ...fields, reason: messageOf(cause) }, 'failed to ship logs; will retry');
        this.#backoff ??= new Backoff(retryPolicy(target));
        await sleep(clock, this.#backoff.next(), signal);
      }
    }
    this.#running = undefined;
  }

  /** Makes one delivery from the oldest file that has not been shipped. */
  async #deliverNext(): Promise<'more' | 'ended'> {
    const source = this.#source;
    const delivery = new Delivery(this.target, this.#options, this.#copies);
    this.#delivery = delivery;
    const notifier = new ChangeNotifier(source, delivery.due);
    try {
      // An outage behind a proxy must not use up the copies.
      if (this.#copies > 0) await delivery.probe();
      const hasEnded = source.hasEnded();
      const files = await listLogFiles(source.directory);
      if (source !== this.#source) return 'more';
      const file = files.find(
        ({ sequence }) => sequence >= this.#position.sequence && sequence > this.#expiredSequence,
      );
      if (file !== undefined) {
        const atEnd = file !== files.at(-1) ? 'next' : hasEnded ? 'finish' : notifier;
        return (await this.#deliverFile(delivery, file, atEnd)) && atEnd === 'finish' ? 'ended' : 'more';
      }
      if (hasEnded) return 'ended';
      await notifier.wait();
      return 'more';
    } finally {
      notifier.close();
      delivery.close();
    }
  }

  /**
   * Returns whether the delivery reached the end of the file.
   *
   * @param atEnd Whether to move to the next file, to finish the log, or to wait for more output.
   */
  async #deliverFile(delivery: Delivery, file: LogFile, atEnd: 'next' | 'finish' | ChangeNotifier): Promise<boolean> {
    let handle: FileHandle | undefined;
    this.#reading = { file };
    const saved = this.#position;
    const cursor = structuredClone<Cursor>(this.#startIn(file));
    try {
      handle = await openIfExists(file);
      if (handle === undefined) return false;
      // A power failure can leave the file shorter than the saved position.
      cursor.offset = Math.min(cursor.offset, (await handle.stat()).size);
      const isAtEnd = await this.#send(delivery, handle, cursor, typeof atEnd === 'string' ? undefined : atEnd);
      if (isAtEnd && atEnd === 'finish') await delivery.send(finishLines(cursor.unfinished));
      if ((await delivery.confirm()) === 'unconfirmed') this.#countUnconfirmed(file, cursor);
      else this.#options.counters.shippedLines += delivery.count;
      this.#advance(isAtEnd && atEnd === 'next' ? startOfFile(file.sequence + 1, cursor.unfinished) : cursor);
      return isAtEnd;
    } catch (error) {
      if (delivery.hasAcknowledgments) this.#options.counters.shippedLines += delivery.count;
      if (delivery.isInDoubt && !this.#stopped.signal.aborted) this.#copies++;
      if (this.#copies === MAX_COPIES) {
        this.#countUnconfirmed(file, cursor);
        this.#advance(cursor);
      }
      throw error;
    } finally {
      this.#countLoss(file, this.#reading.expiredSize ?? 0);
      this.#reading = undefined;
      await handle?.close();
      const hasSent = delivery.count > 0 || delivery.isInDoubt;
      if (hasSent && this.#position !== saved) await writePosition(this.#options.positionFile, this.#position);
    }
  }

  #advance(position: ShippedPosition): void {
    this.#position = structuredClone(position);
    this.#copies = 0;
  }

  #countUnconfirmed(file: LogFile, cursor: Cursor): void {
    const { counters, log, target } = this.#options;
    counters.unconfirmedBytes += Math.max(0, cursor.offset - this.#startIn(file).offset);
    if (!this.#hasWarnedOfUnconfirmed)
      log.warn(
        { container: target.id },
        'the log collector has not confirmed some lines, which will not be sent again',
      );
    this.#hasWarnedOfUnconfirmed = true;
  }

  /** Sends lines and advances `cursor`. Returns true at the end of a complete file, which has no notifier. */
  async #send(
    delivery: Delivery,
    handle: FileHandle,
    cursor: Cursor,
    notifier: ChangeNotifier | undefined,
  ): Promise<boolean> {
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    while (!delivery.due.aborted) {
      const { bytesRead } = await handle.read(buffer, 0, READ_BYTES, cursor.offset);
      const length = buffer.subarray(0, bytesRead).lastIndexOf(0x0a) + 1;
      // A full buffer without a newline is damage from a power failure.
      cursor.offset += length === 0 && bytesRead === READ_BYTES ? READ_BYTES : length;
      await delivery.send(toMessages(new LineSplitter().push(buffer.subarray(0, length)), cursor.unfinished));
      if (delivery.hasAcknowledgments) this.#advance(cursor);
      if (bytesRead === READ_BYTES) continue;
      if (notifier === undefined) return true;
      await sleep(this.#options.clock, LINGER_MS, delivery.due);
      // A retry is confirmed without delay, in case the collector closes idle connections early.
      if (this.#backoff !== undefined || (await notifier.wait()) === 'other') break;
    }
    return false;
  }
}

function retryPolicy({ options }: ShippingTarget): BackoffPolicy {
  const delay = options['fluentd-retry-wait'] ?? `${options['gelf-tcp-reconnect-delay'] ?? 0}s`;
  const delayMs = Math.min(nanosToMs(parseDuration(delay) ?? 0), MAX_RETRY_OPTION_MS);
  return { initialMs: Math.max(delayMs, RETRY.initialMs), maxMs: Math.max(delayMs, RETRY.maxMs) };
}

/** Returns the source for the log of a container that has been removed. */
export function endedSource(directory: string): LogSource {
  return { directory, hasEnded: () => true, onEnd: () => () => undefined };
}
