import type { Instant } from '../../base/index.ts';
import {
  addUsage,
  MAX_USAGE_SAMPLES,
  taskUsageFields,
  USAGE_INTERVAL_MS,
  type UsagePoint,
  type UsageQuery,
  type UsageReport,
} from '../../model/index.ts';

export interface TaskIdentity {
  readonly taskId: string;
  readonly serviceId: string;
}

interface Frame {
  readonly at: Instant;
  readonly node: readonly number[];
  readonly tasks: readonly TaskIdentity[];
  /** The values of all tasks, one after the other. */
  readonly values: Float32Array;
}

const WIDTH = taskUsageFields.length;

/** The last hour of a node's usage. It takes 12 kB for each task that runs at a time, however often tasks are replaced. */
export class UsageHistory {
  readonly #frames: Frame[] = [];

  /** Adds a sample. `at` is a multiple of the interval, and the values are in the order of the model's field lists. */
  add(at: Instant, node: readonly number[], tasks: ReadonlyMap<TaskIdentity, readonly number[]>): void {
    this.#frames.push({ at, node, tasks: [...tasks.keys()], values: Float32Array.from([...tasks.values()].flat()) });
    if (this.#frames.length > MAX_USAGE_SAMPLES) this.#frames.shift();
  }

  /** @param skewMs How far this node's clock is ahead of the caller's. */
  query({ kind, id, maxAge, origin }: UsageQuery, skewMs: number): UsageReport {
    const skew = Math.round(skewMs / USAGE_INTERVAL_MS);
    const ageOf = ({ at }: Frame) => Math.round((origin - at) / USAGE_INTERVAL_MS) + skew;
    const frames = this.#frames.filter((frame) => ageOf(frame) >= 0 && ageOf(frame) <= maxAge);
    const last = frames.at(-1);
    if (last === undefined) return { points: [], latest: [] };
    const isNode = kind === 'node' || kind === 'summary';
    const sumBy = (frame: Frame, keyOf: (task: TaskIdentity) => string) => {
      const sums = new Map<string, readonly number[]>();
      frame.tasks.forEach((task, at) => {
        if (!isNode && (kind === 'task' ? task.taskId : task.serviceId) !== id) return;
        const values = Array.from(frame.values.subarray(at * WIDTH, (at + 1) * WIDTH), Math.round);
        sums.set(keyOf(task), addUsage(sums.get(keyOf(task)), values));
      });
      return sums;
    };
    const points = (kind === 'summary' ? [last] : frames).flatMap((frame): UsagePoint[] => {
      const values = isNode ? frame.node : sumBy(frame, () => id).get(id);
      return values === undefined ? [] : [{ age: ageOf(frame), values }];
    });
    const latest = sumBy(last, (task) => (kind === 'summary' ? task.serviceId : task.taskId));
    return { points, latest: Array.from(latest, ([key, values]) => ({ id: key, age: ageOf(last), values })) };
  }
}
