import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import { measureMemory } from 'node:vm';

/** A full collection of a large heap takes seconds of CPU time, so a high value is checked no more often than this. */
const MAX_AGE_MS = 30_000;

let isObserving = false;
let livePercent = 0;
let measuredAt = 0;
let isCollectionRequested = false;

/**
 * Returns the share of this thread's heap limit that live objects use, in whole percent. V8 ends the process at 100.
 *
 * The value is from the last full collection, because the heap can be mostly garbage at any other time. It is 0 until
 * the first such collection after the first call.
 *
 * @param highPercent A call that finds an old value of at least this size requests a collection. V8 starts one only when the
 *   heap grows, so an idle thread would otherwise keep reporting objects that have long been released.
 * @param maxAgeMs The age from which a value is old.
 */
export function heapUsagePercent(highPercent: number, maxAgeMs = MAX_AGE_MS): number {
  if (!isObserving) observeFullCollections();
  if (livePercent >= highPercent && performance.now() - measuredAt >= maxAgeMs) requestCollection();
  return livePercent;
}

function observeFullCollections(): void {
  const observer = new PerformanceObserver((list) => {
    if (!list.getEntries().some(isFullCollection)) return;
    const { used_heap_size: usedBytes, heap_size_limit: limitBytes } = getHeapStatistics();
    livePercent = Math.round((100 * usedBytes) / limitBytes);
    measuredAt = performance.now();
    isCollectionRequested = false;
  });
  observer.observe({ type: 'gc' });
  isObserving = true;
}

/**
 * Makes V8 start an incremental collection within 20 seconds. `measureMemory` is the only way to ask for one: `gc` would block
 * the thread for more than a second for each GiB.
 */
function requestCollection(): void {
  if (isCollectionRequested) return;
  isCollectionRequested = true;
  // The observer sees the collection, so the measurement itself is not needed.
  void measureMemory();
}

function isFullCollection(entry: PerformanceEntry): boolean {
  const { detail } = entry as PerformanceEntry & { readonly detail: { readonly kind: number } };
  return detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
