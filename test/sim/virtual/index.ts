/**
 * Virtual time: the events of a run and their order, processes that die, pause and lag, streams of chance, the trace. Nothing here
 * knows of clusters.
 */

export { type Drive, drive } from './driver.ts';
export { clockOf, Process, WALL_START } from './process.ts';
export { between, happens, pick, streamOf } from './random.ts';
export { type Micros, ms, Timeline } from './timeline.ts';
export { Trace } from './trace.ts';
