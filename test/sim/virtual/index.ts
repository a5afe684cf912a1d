/**
 * Virtual time: the event queue, processes that can be killed, paused or slowed, seeded random streams, and the trace.
 * This package has no knowledge of clusters.
 */

export { type DriveOptions, drive } from './driver.ts';
export { createClock, Process, WALL_START } from './process.ts';
export { pick, randomBetween, randomStream, withProbability } from './random.ts';
export { type Micros, ms, Timeline } from './timeline.ts';
export { Trace } from './trace.ts';
