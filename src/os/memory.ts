// Keeps a long-running thread from holding memory that it no longer uses. See docs/design/processes.md#memory.
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isMainThread } from 'node:worker_threads';
import type { Cancel, Clock } from '../base/index.ts';
import { native } from './syscalls/native.ts';

const MIB = 1024 * 1024;

/**
 * The settings of glibc's allocator for a daemon, as in packaging/ruche.service. By default, the allocator raises both limits
 * whenever a large block is freed, and then keeps up to 64 MiB for each thread.
 */
export const ALLOCATOR_ENVIRONMENT = { MALLOC_MMAP_THRESHOLD_: '524288', MALLOC_TRIM_THRESHOLD_: '524288' } as const;

/** The intervals between two checks, in milliseconds. A check takes a few microseconds. */
const IDLE_CHECK_MS = 500;
const STREAMING_CHECK_MS = 10;
/** The growth of the buffers after which they are collected. */
const BUFFER_GROWTH_BYTES = 8 * MIB;

/** A thread is quiet if it works for less than this share of a period. */
const QUIET_PERIOD_MS = 5_000;
const QUIET_UTILIZATION = 0.1;
/** A compaction blocks the thread for a few milliseconds for each MiB, so it is rare, and large heaps are left to V8. */
const MIN_COMPACTION_INTERVAL_MS = 30_000;
const HEAP_GROWTH_BYTES = 8 * MIB;
/** The limit is lower on the Raft thread, which must send its heartbeats in time. */
const MAX_SMALL_HEAP_BYTES = (isMainThread ? 96 : 32) * MIB;

/** The growth of the heap between two full collections while data is streamed. It is the most that V8 would choose itself. */
const STREAMING_HEAP_GROWTH_PERCENT = 300;

/** An attempt to get the collector fails only if another thread has just succeeded. */
const MAX_EXPOSE_ATTEMPTS = 1_000;

/** The memory of one thread. */
export interface ThreadMemory {
  /** Returns the resident size of the JavaScript heap, and the size of the buffers outside it. Both include garbage. */
  measure(): { readonly heapBytes: number; readonly bufferBytes: number };
  /** The total time in which the thread has not waited for events, in milliseconds. */
  activeMs(): number;
  /** Collects the young generation, which has the buffers of streams. */
  collectYoung(): void;
  /** Makes full collections rare. V8 counts buffers as growth of the heap, so a stream would keep it collecting a small heap. */
  deferFullCollections(isDeferred: boolean): void;
  /** Collects all garbage, and returns the free pages to the system. */
  compact(): void;
}

/**
 * Collects garbage at two moments that V8 misses: while the thread streams data, and when it has become quiet after work.
 *
 * @returns A function that stops it.
 */
export function reclaimMemory(clock: Clock, memory: ThreadMemory = threadMemory()): Cancel {
  const reclaimer = new MemoryReclaimer(clock, memory);
  let cancel: Cancel;
  const check = () => {
    cancel = clock.after(reclaimer.check(), check);
  };
  check();
  return () => cancel();
}

class MemoryReclaimer {
  readonly #clock: Clock;
  readonly #memory: ThreadMemory;
  /** The lowest size since the last collection. V8 frees buffers in the background, so it reports their end late. */
  #lowestBufferBytes = Number.POSITIVE_INFINITY;
  #streamedAt = Number.NEGATIVE_INFINITY;
  #isDeferring = false;
  #period: { readonly startedAt: number; readonly activeMs: number };
  #compaction = { at: Number.NEGATIVE_INFINITY, heapBytes: 0 };

  constructor(clock: Clock, memory: ThreadMemory) {
    this.#clock = clock;
    this.#memory = memory;
    this.#period = { startedAt: clock.now(), activeMs: memory.activeMs() };
  }

  /** Returns the time until the next check, in milliseconds. */
  check(): number {
    const now = this.#clock.now();
    const { heapBytes, bufferBytes } = this.#memory.measure();
    this.#lowestBufferBytes = Math.min(this.#lowestBufferBytes, bufferBytes);
    if (bufferBytes - this.#lowestBufferBytes >= BUFFER_GROWTH_BYTES) {
      this.#memory.collectYoung();
      this.#lowestBufferBytes = bufferBytes;
      this.#streamedAt = now;
    }
    if (now - this.#period.startedAt >= QUIET_PERIOD_MS) this.#endPeriod(now, heapBytes);
    const isStreaming = now - this.#streamedAt < QUIET_PERIOD_MS;
    const shouldDefer = isStreaming && heapBytes <= MAX_SMALL_HEAP_BYTES;
    if (shouldDefer !== this.#isDeferring) this.#memory.deferFullCollections(shouldDefer);
    this.#isDeferring = shouldDefer;
    return isStreaming ? STREAMING_CHECK_MS : IDLE_CHECK_MS;
  }

  #endPeriod(now: number, heapBytes: number): void {
    const { startedAt, activeMs } = this.#period;
    const utilization = (this.#memory.activeMs() - activeMs) / (now - startedAt);
    const isQuiet = utilization < QUIET_UTILIZATION && this.#streamedAt < startedAt;
    const last = this.#compaction;
    const hasGrown = heapBytes - last.heapBytes >= HEAP_GROWTH_BYTES || this.#streamedAt > last.at;
    const isAffordable = heapBytes <= MAX_SMALL_HEAP_BYTES && now - last.at >= MIN_COMPACTION_INTERVAL_MS;
    if (isQuiet && hasGrown && isAffordable) {
      this.#memory.compact();
      this.#compaction = { at: now, heapBytes: this.#memory.measure().heapBytes };
    }
    this.#period = { startedAt: now, activeMs: this.#memory.activeMs() };
  }
}

/** Returns the memory of the current thread. */
export function threadMemory(): ThreadMemory {
  const collect = globalThis.gc ?? exposeCollector();
  return {
    measure: () => {
      const statistics = getHeapStatistics();
      return { heapBytes: statistics.total_physical_size, bufferBytes: statistics.external_memory };
    },
    activeMs: () => performance.eventLoopUtilization().active,
    collectYoung: () => collect({ type: 'minor' }),
    deferFullCollections: (isDeferred) => {
      // The flag applies to all threads, so only one of them sets it. Its default is 0.
      if (isMainThread) setFlagsFromString(`--heap-growing-percent=${isDeferred ? STREAMING_HEAP_GROWTH_PERCENT : 0}`);
    },
    compact: () => {
      collect({ type: 'major', flavor: 'last-resort' });
      // glibc otherwise keeps all free pages that lie below a block in use.
      native().functions.malloc_trim(0n);
    },
  };
}

function exposeCollector(): NodeJS.GCFunction {
  for (let attempt = 0; attempt < MAX_EXPOSE_ATTEMPTS; attempt++) {
    setFlagsFromString('--expose-gc');
    const collect: NodeJS.GCFunction | undefined = runInNewContext('globalThis.gc');
    // All threads share the flag, so another one may have cleared it meanwhile.
    if (collect === undefined) continue;
    // The flag must not stay set, because V8 rejects cached code that was compiled with other flags.
    setFlagsFromString('--no-expose-gc');
    return collect;
  }
  throw new Error('V8 does not expose its garbage collector');
}
