import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';

let observer: PerformanceObserver | undefined;
let livePercent = 0;

/**
 * Returns the share of this thread's heap limit that live objects use, in whole percent. V8 ends the process at 100.
 *
 * The value is from the last full collection, because the heap can be mostly garbage at any other time. It is 0 until
 * the first such collection after the first call.
 */
export function heapUsagePercent(): number {
  if (observer === undefined) {
    observer = new PerformanceObserver((list) => {
      if (!list.getEntries().some(isFullCollection)) return;
      const { used_heap_size: usedBytes, heap_size_limit: limitBytes } = getHeapStatistics();
      livePercent = Math.round((100 * usedBytes) / limitBytes);
    });
    observer.observe({ type: 'gc' });
  }
  return livePercent;
}

function isFullCollection(entry: PerformanceEntry): boolean {
  const { detail } = entry as PerformanceEntry & { readonly detail: { readonly kind: number } };
  return detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
