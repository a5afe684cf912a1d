// Loaded into a daemon that is measured: says at its end by how much its event loop was late. One without metrics does not look for itself,
// for two hundred looks a second are most of what an idle one would cost.
import { writeSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { isMainThread } from 'node:worker_threads';

const SAMPLE_MS = 5;

/** The histogram holds the time between two looks, not what it was too long. */
const late = (nanoseconds) => Math.max(0, Math.round(nanoseconds / 1e4 - SAMPLE_MS * 100) / 100);

if (isMainThread) {
  const histogram = monitorEventLoopDelay({ resolution: SAMPLE_MS });
  // From when it serves.
  process.once('SIGUSR2', () => histogram.enable());
  process.once('exit', () => {
    const { count: n, min, max } = histogram;
    if (n === 0) return;
    const [median, p99] = [histogram.percentile(50), histogram.percentile(99)];
    const loopDelay = { n, min: late(min), median: late(median), p99: late(p99), max: late(max) };
    writeSync(1, `${JSON.stringify({ loopDelay })}\n`);
  });
}
