import { type NodeState, type TaskState, taskStateOrder } from '../../model/index.ts';
import type { Histogram } from './histogram.ts';
import type { Metric, Sample } from './text-format.ts';

type Value = number | boolean | readonly Sample[] | undefined;

/** Creates a gauge from a single value or from labeled samples. An `undefined` value omits the metric. */
export const gauge = (name: string, help: string, value: Value): Metric => metric('gauge', name, help, value);

/** Creates a counter, which only increases during the lifetime of the process. */
export const counter = (name: string, help: string, value: Value): Metric => metric('counter', name, help, value);

export const durations = (name: string, help: string, histogram: Histogram): Metric =>
  metric('histogram', name, help, histogram.samples());

const nodeStates: readonly NodeState[] = ['ready', 'down', 'unknown', 'disconnected'];

/** `remove` is excluded because it is only a desired state. */
const taskStates = (Object.keys(taskStateOrder) as TaskState[]).filter((state) => state !== 'remove');

export const byNodeState = (totals: ReadonlyMap<NodeState, number>): Sample[] => byState(nodeStates, totals);
export const byTaskState = (totals: ReadonlyMap<TaskState, number>): Sample[] => byState(taskStates, totals);

/** Reports empty states as 0, because intermittent time series are hard to alert on. */
function byState<S extends string>(states: readonly S[], totals: ReadonlyMap<S, number>): Sample[] {
  return states.map((state) => ({ labels: { state }, value: totals.get(state) ?? 0 }));
}

function metric(type: Metric['type'], name: string, help: string, value: Value): Metric {
  if (value === undefined) return { name, help, type, samples: [] };
  return { name, help, type, samples: typeof value === 'object' ? value : [{ value: Number(value) }] };
}
