// The benchmark preloads this module into the daemon. It prints the event loop delay when the daemon exits.
// A daemon without metrics does not measure the delay itself, because 200 samples per second would dominate its idle
// CPU usage.
import { writeSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { isMainThread } from 'node:worker_threads';

const SAMPLE_MS = 5;

/** Converts the time between two samples to a delay in milliseconds by subtracting the sampling interval. */
const toDelayMs = (nanoseconds) => Math.max(0, Math.round(nanoseconds / 1e4 - SAMPLE_MS * 100) / 100);

if (isMainThread) {
  const histogram = monitorEventLoopDelay({ resolution: SAMPLE_MS });
  // The benchmark sends SIGUSR2 when the daemon is ready, so that startup is not measured.
  process.once('SIGUSR2', () => histogram.enable());
  process.once('exit', () => {
    const { count: n, min, max } = histogram;
    if (n === 0) return;
    const [median, p99] = [histogram.percentile(50), histogram.percentile(99)];
    const loopDelay = { n, min: toDelayMs(min), median: toDelayMs(median), p99: toDelayMs(p99), max: toDelayMs(max) };
    writeSync(1, `${JSON.stringify({ loopDelay })}\n`);
  });
}
