import type { EngineInfo } from '../../api/index.ts';
import { type NodeState, type TaskState, taskStateOrder } from '../../model/index.ts';
import type { MemberReport } from '../../node/index.ts';
import type { Histogram } from './histogram.ts';
import type { Measures } from './measures.ts';
import type { Metric, Sample } from './text-format.ts';

/** All that the metrics of one answer are made of. */
export interface Facts {
  readonly version: string;
  readonly measures: Measures;
  readonly isReady: boolean;
  /** While the node is in a swarm. */
  readonly member: MemberReport | undefined;
  /** What the container engine says of itself; absent where it does not, and while the daemon starts. */
  readonly engine: EngineInfo | undefined;
}

type Value = number | boolean | readonly Sample[] | undefined;

/** A value that goes up and down, or one for each value of a label; `undefined` where there is nothing to tell. */
export const gauge = (name: string, help: string, value: Value): Metric => metric('gauge', name, help, value);

/** One that only grows while the process lives. */
export const counter = (name: string, help: string, value: Value): Metric => metric('counter', name, help, value);

export const durations = (name: string, help: string, histogram: Histogram): Metric =>
  metric('histogram', name, help, histogram.samples());

const nodeStates: readonly NodeState[] = ['ready', 'down', 'unknown', 'disconnected'];

/** Without the one that is only ever asked for. */
const taskStates = (Object.keys(taskStateOrder) as TaskState[]).filter((state) => state !== 'remove');

export const byNodeState = (totals: ReadonlyMap<NodeState, number>): Sample[] => byState(nodeStates, totals);
export const byTaskState = (totals: ReadonlyMap<TaskState, number>): Sample[] => byState(taskStates, totals);

/** States that nothing is in are told as well: what appears only now and then is hard to watch. */
function byState<S extends string>(states: readonly S[], totals: ReadonlyMap<S, number>): Sample[] {
  return states.map((state) => ({ labels: { state }, value: totals.get(state) ?? 0 }));
}

function metric(type: Metric['type'], name: string, help: string, value: Value): Metric {
  if (value === undefined) return { name, help, type, samples: [] };
  return { name, help, type, samples: typeof value === 'object' ? value : [{ value: Number(value) }] };
}
